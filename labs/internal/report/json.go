// The report as JSON, with everything known about a run.

package report

import (
	"embed"
	"encoding/json"
	"io"
	"time"

	"tinykv/labs/internal/grade"
)

// Schemas contains report.schema.json and gradescope.schema.json.
//
//go:embed schema/*.json
var Schemas embed.FS

// jsonFormat is the format version. It is incremented for incompatible changes.
const jsonFormat = 3

type jsonReport struct {
	Format      int         `json:"format"`
	NotGraded   string      `json:"not_graded,omitempty"`
	Points      *int        `json:"points"`     // null if there is no grade
	MaxPoints   *int        `json:"max_points"` // null if there is no grade
	Passed      bool        `json:"passed"`
	Interrupted bool        `json:"interrupted"`
	Seconds     float64     `json:"duration_seconds"`
	Notices     []string    `json:"notices,omitempty"`
	Stages      []jsonStage `json:"stages"`
}

type jsonStage struct {
	ID            string     `json:"id"`
	Title         string     `json:"title"`
	Hidden        bool       `json:"hidden"`
	Points        int        `json:"points"`
	MaxPoints     int        `json:"max_points"`
	Passed        bool       `json:"passed"`
	Unimplemented []string   `json:"unimplemented,omitempty"`
	BuildError    string     `json:"build_error,omitempty"`
	Hang          string     `json:"hang,omitempty"`
	Seconds       float64    `json:"duration_seconds"`
	Tests         []jsonTest `json:"tests"`
}

type jsonTest struct {
	Name          string         `json:"name"`
	Points        int            `json:"points"`
	MaxPoints     int            `json:"max_points"`
	Outcome       grade.Outcome  `json:"outcome"`
	AtFault       string         `json:"at_fault,omitempty"`
	Message       string         `json:"message,omitempty"`
	Unimplemented []string       `json:"unimplemented,omitempty"`
	Output        string         `json:"output,omitempty"`
	Seconds       float64        `json:"duration_seconds"`
	Replay        string         `json:"replay"`
	PlainReplay   string         `json:"plain_replay,omitempty"`
	TestReplays   []string       `json:"test_replays,omitempty"`
	Figures       []grade.Figure `json:"figures,omitempty"`
}

// JSON writes the report in the format described by report.schema.json.
func JSON(w io.Writer, r *grade.Report) error {
	out := jsonReport{
		Format: jsonFormat, NotGraded: r.NotGraded, Passed: r.Passed(), Interrupted: r.Interrupted,
		Seconds: seconds(r.Duration), Notices: r.Notices, Stages: []jsonStage{},
	}
	if r.NotGraded == "" {
		out.Points = new(r.Points())
		out.MaxPoints = new(r.MaxPoints())
	}
	for _, s := range r.Stages {
		stage := jsonStage{
			ID: s.Stage.ID, Title: s.Stage.Title, Hidden: s.Hidden, Points: s.Points(), MaxPoints: s.MaxPoints(),
			Passed: s.Passed(), Unimplemented: s.Unimplemented, BuildError: s.BuildError, Hang: s.Hang,
			Seconds: seconds(s.Duration()), Tests: []jsonTest{},
		}
		for _, t := range s.Tests {
			stage.Tests = append(stage.Tests, jsonTest{
				Name:          t.Test,
				Points:        t.Points,
				MaxPoints:     t.MaxPoints,
				Outcome:       t.Outcome,
				AtFault:       t.Blame.Stage,
				Message:       t.Message,
				Unimplemented: t.Unimplemented,
				Output:        t.Output,
				Seconds:       seconds(t.Duration),
				Replay:        t.Replay,
				PlainReplay:   t.PlainReplay,
				TestReplays:   t.TestReplays,
				Figures:       t.Figures,
			})
		}
		out.Stages = append(out.Stages, stage)
	}
	return encode(w, out)
}

func encode(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// seconds rounds to milliseconds.
func seconds(d time.Duration) float64 { return d.Round(time.Millisecond).Seconds() }
