// Emptying and verifying the whole table, using a separate client.

package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/magiconair/properties"
	"github.com/pingcap/go-ycsb/pkg/util"
	"github.com/tikv/client-go/v2/rawkv"
	"github.com/tikv/client-go/v2/tikv"
	"github.com/tikv/client-go/v2/txnkv"
)

// A row's key consists of the table name, a colon and the row name.
const (
	tablePrefix = "usertable:"
	tableEnd    = "usertable;" // the byte after the colon
)

// A table holds the rows for one API. The raw and transactional tables use the same keys but are
// invisible to each other.
type table struct {
	api   string // raw or txn
	model *model
	raw   *rawkv.Client // one of the two clients is nil
	txn   *txnkv.Client
}

func openTable(ctx context.Context, scheduler, api string) (t *table, err error) {
	t = &table{api: api, model: newModel()}
	if api == "raw" {
		t.raw, err = rawkv.NewClientWithOpts(ctx, []string{scheduler})
	} else {
		t.txn, err = txnkv.NewClient([]string{scheduler})
	}
	if err != nil {
		return nil, fmt.Errorf("connect a client to %s: %w", scheduler, err)
	}
	return t, nil
}

func (t *table) close() error {
	if t.raw != nil {
		return t.raw.Close()
	}
	return t.txn.Close()
}

// empty removes all rows.
func (t *table) empty(ctx context.Context) error {
	if t.raw != nil {
		return t.raw.DeleteRange(ctx, []byte(tablePrefix), []byte(tableEnd))
	}
	_, err := t.txn.DeleteRange(ctx, []byte(tablePrefix), []byte(tableEnd), 1 /* concurrency */)
	return err
}

// scan returns the first scanRows rows whose key is >= start, or fewer at the end of the table.
func (t *table) scan(ctx context.Context, start []byte) (keys, values [][]byte, err error) {
	if t.raw != nil {
		return t.raw.Scan(ctx, start, []byte(tableEnd), scanRows)
	}
	now, err := t.txn.GetTimestamp(ctx)
	if err != nil {
		return nil, nil, err
	}
	it, err := t.txn.GetSnapshot(now).Iter(start, []byte(tableEnd))
	if err != nil {
		return nil, nil, err
	}
	defer it.Close()
	for ; err == nil && it.Valid() && len(keys) < scanRows; err = it.Next() {
		keys = append(keys, it.Key())
		values = append(values, it.Value())
	}
	return keys, values, err
}

// scanRows is the number of 1 KB rows that one scan returns.
const scanRows = 2000

// verify checks that the table contains exactly the rows in the model.
func (t *table) verify(ctx context.Context) error {
	want := t.model
	codec := util.NewRowCodec(properties.NewProperties())
	found := 0
	sum := uint64(0)
	start := []byte(tablePrefix)
	for {
		keys, values, err := t.scan(ctx, start)
		if err != nil {
			return fmt.Errorf("scan the whole table: %w", err)
		}
		for i, key := range keys {
			row := strings.TrimPrefix(string(key), tablePrefix)
			if !want.has(row) {
				return fmt.Errorf("the table has row %s, which was never inserted", row)
			}
			fields, err := codec.Decode(values[i], nil)
			if err != nil {
				return fmt.Errorf("decode row %s: %w", row, err)
			}
			sum ^= checksumOf(row, fields)
		}
		found += len(keys)
		if len(keys) < scanRows {
			break
		}
		start = append(keys[len(keys)-1], 0) // the next possible key
	}
	if found != want.len() {
		return fmt.Errorf("the table has %d rows, but %d inserts were acknowledged", found, want.len())
	}
	if sum != want.sum {
		return fmt.Errorf("the table's checksum is %016x, but the input's is %016x", sum, want.sum)
	}
	return nil
}

const (
	splitTimeout      = 10 * time.Minute // for reading the whole table and finishing the last splits
	splitPollInterval = time.Second      // between polls of the regions
)

// awaitSplits waits until no region exceeds its size limit, then prints the sizes. There must be no
// concurrent writes.
func (t *table) awaitSplits(ctx context.Context, s settings, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, splitTimeout)
	defer cancel()
	pd, err := tikv.NewPDClient([]string{s.scheduler})
	if err != nil {
		return fmt.Errorf("connect a client to %s: %w", s.scheduler, err)
	}
	defer pd.Close()

	// Measuring a region requires a scan, so its size is cached until a split changes its version.
	type state struct{ region, version uint64 }
	known := map[state]uint64{} // sizes in bytes
	limit := uint64(s.maxRegionMiB()) << 20
	for {
		regions, err := pd.ScanRegions(ctx, nil, nil, 1<<20 /* limit */)
		if err != nil {
			return fmt.Errorf("list the regions: %w", err)
		}
		var sizes []uint64
		for _, r := range regions {
			now := state{region: r.Meta.GetId(), version: r.Meta.GetRegionEpoch().GetVersion()}
			if _, ok := known[now]; !ok {
				sum, err := t.raw.Checksum(ctx, r.Meta.GetStartKey(), r.Meta.GetEndKey())
				if err != nil {
					return fmt.Errorf("read region %d: %w", now.region, err)
				}
				known[now] = sum.TotalBytes
			}
			sizes = append(sizes, known[now])
		}
		if largest := slices.Max(sizes); largest <= limit {
			fmt.Fprintf(out, "%d regions of %d to %d MiB\n", len(sizes), slices.Min(sizes)>>20, largest>>20)
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("regions of %v bytes exceed the limit of %d: %w", sizes, limit, ctx.Err())
		case <-time.After(splitPollInterval):
		}
	}
}
