// What the programs virtual and real share: choosing experiments, and printing results.

package study

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"tinykv/labs/study/request"
)

// Mode is a way to run experiments.
type Mode struct {
	Experiments []Experiment
	Compare     func(context.Context, *Experiment, *request.Request) (Comparison, error)
}

// Virtual runs experiments in virtual time.
var Virtual = Mode{
	Experiments: Experiments,
	Compare: func(_ context.Context, e *Experiment, r *request.Request) (Comparison, error) {
		return e.Simulate(r.Setting)
	},
}

// Main serves the request in the program's arguments. After an error it ends the program.
func (m Mode) Main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	r, err := request.Decode(os.Args[1:])
	if err == nil {
		err = m.run(ctx, os.Stdout, &r)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "study:", err)
		os.Exit(1)
	}
}

// run runs the requested experiments, and writes their results. If an experiment fails, the others
// still run.
func (m Mode) run(ctx context.Context, w io.Writer, r *request.Request) error {
	chosen, err := m.choose(r.Names)
	if err != nil {
		return err
	}
	var term terminal
	if f, ok := w.(*os.File); ok {
		term = terminalOf(f)
	}

	// As text, an experiment gets a whole table if the request names it. If the request names none,
	// each experiment gets one line of a summary.
	text := !r.JSON && !r.CSV
	summary := text && len(r.Names) == 0
	if summary {
		fmt.Fprintln(w, term.heading())
	}
	var results []Comparison
	var errs []error
	for i := range chosen {
		c, err := m.Compare(ctx, &chosen[i], r)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", chosen[i].Name, err))
			continue
		}
		results = append(results, c)
		switch {
		case summary:
			fmt.Fprintln(w, term.line(&chosen[i], &c))
		case text:
			fmt.Fprintln(w, term.table(&c))
		}
	}

	// Write the outputs that need all results.
	if summary {
		fmt.Fprint(w, conclusion(results))
	}
	if r.JSON {
		errs = append(errs, writeJSON(w, results))
	}
	if r.CSV {
		errs = append(errs, writeCSV(w, results))
	}
	if r.SVG != "" {
		errs = append(errs, os.WriteFile(r.SVG, []byte(chart(results...)), 0o644))
	}
	if r.HTML != "" {
		errs = append(errs, chosen[0].draw(r))
	}
	return errors.Join(errs...)
}

// choose returns the experiments with these names, or all if there are no names.
func (m Mode) choose(names []string) (chosen []Experiment, err error) {
	if len(names) == 0 {
		return m.Experiments, nil
	}
	var known []string
	for i := range m.Experiments {
		known = append(known, m.Experiments[i].Name)
	}
	for _, name := range names {
		i := slices.Index(known, name)
		if i < 0 {
			return nil, fmt.Errorf("there is no experiment %q in this mode (see --real): use one of\n  %s",
				name, strings.Join(known, "\n  "))
		}
		chosen = append(chosen, m.Experiments[i])
	}
	return chosen, nil
}
