// The file for --requests: one row per request.

package study

import (
	"encoding/csv"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"
)

// requestFile writes its rows as the runs finish, because a sweep may have millions.
type requestFile struct {
	name string
	file *os.File // nil until the first run, so that a refused request overwrites nothing
	rows *csv.Writer
}

var requestColumns = []string{
	"name", "setting", "mode", "side", "run", "request", "operation", "outcome", "start_ms", "latency_ms",
	"queue_ms", "network_ms", "sync_ms", "apply_ms", "attempts",
}

// newRequestFile returns nil if name is empty.
func newRequestFile(name string) *requestFile {
	return either(name == "", nil, &requestFile{name: name})
}

func (f *requestFile) create() (err error) {
	if f.file, err = os.Create(f.name); err != nil {
		return err
	}
	f.rows = csv.NewWriter(f.file)
	return f.rows.Write(requestColumns)
}

// add writes a run's requests. The last five cells are empty if a request has no trace.
func (f *requestFile) add(name, mode string, v *Variant, run *Run) error {
	if f.file == nil {
		if err := f.create(); err != nil {
			return err
		}
	}
	exact := func(d time.Duration) string { return strconv.FormatFloat(millis(d), 'f', 4, 64) }
	setting := describe(&v.Workload, v.Setting, mode != simulated)
	for i, s := range run.Samples {
		row := []string{
			name, setting, mode, asText(v.Side), fmt.Sprint(v.Seed), fmt.Sprint(s.Number), v.OperationName(s.Number),
			either(s.Answered, "ok", "unanswered"), exact(s.Start), exact(s.Latency),
		}
		if run.traces != nil && run.traces[i].Attempts > 0 {
			t := run.traces[i]
			row = append(row, exact(t.Queue), exact(t.Network), exact(t.Sync), exact(t.Apply), fmt.Sprint(t.Attempts))
		}
		row = append(row, make([]string, len(requestColumns)-len(row))...)
		if err := f.rows.Write(row); err != nil {
			return err
		}
	}
	return nil
}

func (f *requestFile) close() error {
	if f.file == nil {
		return nil
	}
	f.rows.Flush()
	return errors.Join(f.rows.Error(), f.file.Close())
}
