// Workloads A to F, as defined in the YCSB paper.

package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/magiconair/properties"
	_ "github.com/pingcap/go-ycsb/db/tikv" // registers the database "tikv"
	"github.com/pingcap/go-ycsb/pkg/client"
	"github.com/pingcap/go-ycsb/pkg/measurement"
	"github.com/pingcap/go-ycsb/pkg/prop"
	_ "github.com/pingcap/go-ycsb/pkg/workload" // registers the workload "core"
	"github.com/pingcap/go-ycsb/pkg/ycsb"
)

// A mix gives the proportion of each kind of operation in a workload. The proportions sum to 1.
type mix struct {
	name                               string
	read, update, insert, scan, modify float64
	// which rows are requested most: zipfian (a few popular rows) or latest (new rows)
	distribution string
}

var workloads = map[rune]mix{
	'a': {name: "update heavily", read: 0.5, update: 0.5, distribution: "zipfian"},
	'b': {name: "read mostly", read: 0.95, update: 0.05, distribution: "zipfian"},
	'c': {name: "read only", read: 1, distribution: "zipfian"},
	'd': {name: "read latest", read: 0.95, insert: 0.05, distribution: "latest"},
	'e': {name: "short ranges", scan: 0.95, insert: 0.05, distribution: "zipfian"},
	'f': {name: "read, modify, write", read: 0.5, modify: 0.5, distribution: "zipfian"},
}

// maxScanRows is the maximum number of rows per scan in workload E. Scan lengths are uniformly
// distributed.
const maxScanRows = 100

// bench loads a table for each API and runs the workloads one by one. At the end, each table must
// contain exactly the acknowledged rows.
func bench(ctx context.Context, s settings, out io.Writer) error {
	var tables []*table
	for api := range strings.SplitSeq(s.api, ",") {
		t, err := openTable(ctx, s.scheduler, api)
		if err != nil {
			return err
		}
		defer t.close()
		if err := t.empty(ctx); err != nil {
			return fmt.Errorf("empty the %s table: %w", api, err)
		}
		tables = append(tables, t)
	}

	begun := time.Now()
	if err := phase(ctx, s, "load", mix{name: "insert all", insert: 1}, s.records, tables, out); err != nil {
		return err
	}
	for _, t := range tables {
		t.model.sort()
	}
	if s.splitMiB > 0 {
		if err := tables[0].awaitSplits(ctx, s, out); err != nil {
			return err
		}
	}

	for _, letter := range s.workloads {
		operations := s.operations
		if letter == 'e' { // each of its scans reads many rows
			operations /= 10
		}
		if err := phase(ctx, s, string(letter), workloads[letter], operations, tables, out); err != nil {
			return err
		}
	}

	for _, t := range tables {
		if err := t.verify(ctx); err != nil {
			return fmt.Errorf("%s: %w", t.api, err)
		}
		fmt.Fprintf(out, "total: %.1f s; the %s table has exactly the %d acknowledged rows, with checksum %016x\n",
			time.Since(begun).Seconds(), t.api, t.model.len(), t.model.sum)
	}
	return nil
}

// phase runs the load or one workload on all tables concurrently and returns an error if any
// operation failed. letter is the workload's letter, or "load".
func phase(
	ctx context.Context, s settings, letter string, m mix, operations int, tables []*table, out io.Writer,
) error {
	measurement.InitMeasure(propertiesOf(s, letter, m, operations))
	var databases []*checkedDB
	var clients []*client.Client
	for _, t := range tables {
		p := propertiesOf(s, letter, m, operations)
		p.MustSet("tikv.type", t.api)
		workload, err := ycsb.GetWorkloadCreator("core").Create(p)
		if err != nil {
			return fmt.Errorf("create workload %s: %w", letter, err)
		}
		database, err := ycsb.GetDBCreator("tikv").Create(p)
		if err != nil {
			return fmt.Errorf("connect the client to %s: %w", s.scheduler, err)
		}
		defer database.Close()
		checked := &checkedDB{DB: database, model: t.model, transactional: t.txn != nil}
		databases = append(databases, checked)
		clients = append(clients, client.NewClient(p, workload, client.DbWrapper{DB: checked}))
	}

	seconds := make([]float64, len(clients))
	var running sync.WaitGroup
	for i, c := range clients {
		running.Go(func() {
			start := time.Now()
			c.Run(ctx)
			seconds[i] = time.Since(start).Seconds()
		})
	}
	running.Wait()
	if err := ctx.Err(); err != nil {
		return err
	}
	for i, t := range tables {
		fmt.Fprintf(out, "%s (%s), %s: %d operations in %.1f s, %.0f/s, %d write conflicts\n",
			letter, m.name, t.api, operations, seconds[i], float64(operations)/seconds[i],
			databases[i].conflicts.Load())
		if err := databases[i].check(m, operations); err != nil {
			return fmt.Errorf("workload %s, %s: %w", letter, t.api, err)
		}
	}
	measurement.Output()
	return nil
}

// propertiesOf returns the properties go-ycsb normally reads from a file or the command line.
func propertiesOf(s settings, letter string, m mix, operations int) *properties.Properties {
	p := properties.NewProperties()
	set := func(name string, value any) { p.MustSet(name, fmt.Sprint(value)) }
	share := func(name string, value float64) { set(name, strconv.FormatFloat(value, 'f', -1, 64)) }

	set("tikv.pd", s.scheduler)
	set("tikv.conncount", 4)
	set(prop.RecordCount, s.records)
	set(prop.ThreadCount, s.threads)
	set(prop.DataIntegrity, true)   // values are derived from the key, and each read checks them
	set(prop.LogInterval, 24*60*60) // one day in seconds, to suppress go-ycsb's progress output
	if letter == "load" {
		set(prop.DoTransactions, false)
		return p
	}
	set(prop.OperationCount, operations)
	share(prop.ReadProportion, m.read)
	share(prop.UpdateProportion, m.update)
	share(prop.InsertProportion, m.insert)
	share(prop.ScanProportion, m.scan)
	share(prop.ReadModifyWriteProportion, m.modify)
	set(prop.RequestDistribution, m.distribution)
	set(prop.MaxScanLength, maxScanRows)
	if m.distribution == "zipfian" {
		// go-ycsb's generator treats this bound as inclusive. Without the -1, it would request the
		// row after the last one, which doesn't exist unless the workload inserts rows.
		set(prop.InsertCount, s.records-1)
	}
	return p
}
