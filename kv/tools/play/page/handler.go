// The HTTP handler: files, events, commands, and who may ask for them.

package page

import (
	"bytes"
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"tinykv/doc/style"
	"tinykv/kv/region"
	"tinykv/kv/tools/play"
	"tinykv/kv/tools/shell"
	scheduler "tinykv/scheduler/client"
	"tinykv/scheduler/server"
)

//go:embed index.html style.css script.js transactions.js
var files embed.FS

const (
	// pollInterval is the time between two polls of the cluster: short compared with an election,
	// which takes half a second.
	pollInterval = 200 * time.Millisecond
	// schedulerLimit bounds a request to the scheduler. The scheduler is down if a standalone store
	// was killed.
	schedulerLimit = time.Second
	// maxRegions is how many regions the page shows.
	maxRegions = 1000
	// maxCommandBytes bounds a request to run a command.
	maxCommandBytes = 1 << 20
)

// Cluster is the part of play.Cluster that the page needs.
type Cluster interface {
	List(ctx context.Context) []play.Store
	Operators() []server.StartedOperator
}

// Scheduler is the part of the scheduler's client that the page needs.
type Scheduler interface {
	API(ctx context.Context) (scheduler.API, error)
	Stores(ctx context.Context) ([]scheduler.StoreInfo, error)
	ScanRegions(ctx context.Context, keys region.Range, limit int) ([]scheduler.RegionInfo, error)
}

// Config connects the page with a cluster.
type Config struct {
	Cluster   Cluster
	Scheduler Scheduler
	Health    func(ctx context.Context) (scheduler.Health, error)
	// Run runs lines of the shell as one session, and returns what they print. Several calls may
	// run at once.
	Run func(ctx context.Context, lines string) (output string, err error)
}

// New returns the handler of the page.
func New(cfg Config) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(files))
	mux.HandleFunc("GET /base.css", func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "base.css", time.Time{}, strings.NewReader(style.CSS))
	})
	mux.HandleFunc("GET /events", cfg.events)
	mux.HandleFunc("POST /run", cfg.run)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'self'; img-src 'self' data:; frame-ancestors 'none'")
		mux.ServeHTTP(w, r)
	})
}

// message is the data of an event.
type message struct {
	State  State    `json:"state"`
	Events []string `json:"events"` // since the previous message
}

// events sends the state, and then each new one, until the browser leaves.
func (cfg Config) events(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	var (
		api     scheduler.API
		regions []scheduler.RegionInfo
		stores  []scheduler.StoreInfo
		last    State
		sent    []byte       // last, as JSON
		shown   = time.Now() // operators that started until then are not shown again
	)
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		ctx, cancel := context.WithTimeout(r.Context(), schedulerLimit)
		if api == "" {
			api, _ = cfg.Scheduler.API(ctx) // after an error it is still ""
		}
		if infos, err := cfg.Scheduler.ScanRegions(ctx, region.Range{}, maxRegions); err == nil {
			regions = infos // after an error, keep the previous regions
		}
		if infos, err := cfg.Scheduler.Stores(ctx); err == nil {
			stores = infos
		}
		cancel()
		state := newState(api, cfg.Cluster.List(r.Context()), regions)
		state.Problems = problemsOf(shell.HealthOf(r.Context(), cfg.Health))
		state.markDrained(stores)
		state.remember(last)
		m := message{State: state}
		m.Events, shown = reasons(cfg.Cluster.Operators(), shown)
		if encoded, _ := json.Marshal(state); !bytes.Equal(encoded, sent) || len(m.Events) > 0 {
			if sent != nil {
				m.Events = append(m.Events, changes(last, state)...)
			}
			data, _ := json.Marshal(m)
			if _, err := fmt.Fprintf(w, "data: %s\n\n", data); err != nil {
				return
			}
			if err := http.NewResponseController(w).Flush(); err != nil {
				return
			}
			last, sent = state, encoded
		}
		select {
		case <-ticker.C:
		case <-r.Context().Done():
			return
		}
	}
}

// run runs a command of the shell. Browsers let other sites send JSON only if a CORS preflight
// response allows it, and this handler never sends one.
func (cfg Config) run(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Content-Type") != "application/json" {
		http.Error(w, "send JSON", http.StatusUnsupportedMediaType)
		return
	}
	var request struct {
		Command string `json:"command"`
	}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxCommandBytes)).Decode(&request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	var answer struct {
		Output string `json:"output"`
		Error  string `json:"error"`
	}
	output, err := cfg.Run(r.Context(), request.Command)
	answer.Output = output
	if err != nil {
		answer.Error = err.Error()
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // an error means that the browser has left
}
