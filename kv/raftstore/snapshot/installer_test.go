// Tests of snapshot.Installer, which turns a snapshot file into the batches that replace a region's
// data. The fixture is in fixture_test.go.
//
// "The records" are the store's own metadata; they mark the snapshot as the applied state. In these
// tests they are the single pair recordKey=42 in engine.Meta.

package snapshot_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
)

// An installation replaces the region's old pairs with the snapshot's and leaves other regions and
// the store's records unchanged.
func TestRegionIsReplaced(t *testing.T) {
	fresh := []pair{
		{engine.Default, "e", "new"}, {engine.Default, "f", ""}, {engine.Write, "d", "new"}, {engine.Write, "l", "new"},
	}
	for _, keys := range []region.Range{testRange, {}, {Start: testRange.Start}, {End: testRange.End}} {
		f := newFixture(t)
		t.Logf("a snapshot with the range %v is installed in an engine with old data", keys)
		h := headerOf(keys)
		const chunkBytes = 50
		chunks := f.chunks(f.engineWith(fresh...), h, chunkBytes)
		old := pairsAround("old")
		e := f.engineWith(old...)
		_, err := f.install(e, h, joined(chunks))
		require.NoError(t, err, "installing the snapshot")
		got := f.pairsOf(e)
		f.samePairs("inside the region", inside(got, keys), inside(fresh, keys))
		f.samePairs("outside of the region", outside(got, keys),
			append(outside(old, keys), pair{engine.Meta, recordKey, "42"}))
	}
}

// The old region, the snapshot or both are empty.
func TestEmptyRegionsAreInstalled(t *testing.T) {
	for _, old := range [][]pair{nil, pairsAround("old")} {
		for _, fresh := range [][]pair{nil, {{engine.Lock, "e", "new"}}} {
			f := newFixture(t)
			t.Logf("a snapshot of %d pairs replaces %d old ones", len(fresh), len(inside(old, testRange)))
			h := headerOf(testRange)
			e := f.engineWith(old...)
			file := f.fileOf(h, fresh)
			_, err := f.install(e, h, file)
			require.NoError(t, err, "installing the snapshot")
			f.samePairs("inside the region", inside(f.pairsOf(e), testRange), slices.Clone(fresh))
			f.check(hasRecords(f.pairsOf(e)), "the installation writes the records", "the records are missing")
		}
	}
}

// largeRegion returns pairs inside testRange that are large enough to need several batches. keys is
// the number of pairs with a key of about 9 KB, and values is the number with a value of about 700
// KiB. Each value starts with mark.
func largeRegion(mark string, keys, values int) (all []pair) {
	for i := range keys {
		all = append(all, pair{engine.CFs[i%3], fmt.Sprintf("e%05d%s", i, strings.Repeat("k", 9000)), mark})
	}
	for i := range values {
		all = append(all, pair{engine.CFs[i%3], fmt.Sprintf("h%03d", i), mark + strings.Repeat("v", 700<<10)})
	}
	return all
}

// The batch size bounds an installation's memory use and how long other writes wait for it.
func TestBatchesAreBounded(t *testing.T) {
	f := newFixture(t)
	h := headerOf(testRange)
	fresh := largeRegion("new", 100, 14) // about 10 MiB
	file := f.fileOf(h, fresh)
	old := append(largeRegion("old", 100, 2), pairsAround("around")...)
	e := f.engineWith(old...)

	installer := snapshot.NewInstaller(bytes.NewReader(file), h, records(), defaultSize)
	batches := 0
	for {
		batch, err := installer.Next()
		if err != nil {
			break
		}
		batches++
		f.check(batches < 100, "about one batch for each MiB of the snapshot", "%d batches, and another one", batches)
		t.Logf("batch %d: %d operations of %d bytes", batches, batch.Len(), batch.Size())
		f.check(batch.Size() <= snapshot.DefaultBatchBytes+engine.MaxKeySize+1024,
			fmt.Sprintf("a batch has at most about %d bytes", snapshot.DefaultBatchBytes),
			"%d bytes", batch.Size())
		require.NoError(t, e.Write(batch, engine.Buffered), "writing a batch")
	}
	f.check(batches >= 5, "about one batch for each MiB of the snapshot", "%d batches", batches)
	f.samePairs("inside the region", inside(f.pairsOf(e), testRange), fresh)
}

// The records make the snapshot the applied state. Only the last batch contains them.
func TestRecordsComeWithTheLastBatch(t *testing.T) {
	f := newFixture(t)
	h := headerOf(testRange)
	file := f.fileOf(h, largeRegion("new", 10, 14))
	e := f.engineWith(pairsAround("old")...)
	in := f.startInstall(e, h, file)
	for batches := 0; ; batches++ {
		f.check(batches < 100, "about one batch for each MiB of the snapshot", "%d batches, and another one", batches)
		hadRecords := hasRecords(f.pairsOf(e))
		more, err := in.step()
		require.NoError(t, err, "writing the next batch")
		if !more {
			f.check(hadRecords && batches > 2, "the last of several batches contains the records",
				"records written: %v, after %d batches", hadRecords, batches)
			break
		}
		f.check(!hadRecords, "the last batch contains the records", "another batch follows the one with the records")
	}
}

// The disk corrupted the file after it was received. The installation fails before writing the
// records, even if only the end of the file is corrupt.
func TestDamagedFileIsNotInstalled(t *testing.T) {
	f := newFixture(t)
	h, chunks := f.stream()
	file := joined(chunks)

	// try installs the corrupt bytes in bad and expects one of the errors in kinds.
	try := func(what string, bad []byte, kinds ...error) {
		f.t.Helper()
		e := f.engineWith(pairsAround("old")...)
		_, err := f.install(e, h, bad)
		f.check(slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) }),
			fmt.Sprintf("the installer refuses a file %s with one of %v", what, kinds), "%v", err)
		f.check(!hasRecords(f.pairsOf(e)), fmt.Sprintf("the installer doesn't return the records for a file %s", what),
			"they are written")
	}

	for at := range file {
		bad := slices.Clone(file)
		bad[at] ^= 1 << (at % 8)
		try(fmt.Sprintf("with a flipped bit in byte %d", at), bad, allRefusals...)
	}
	withoutLastChunk := len(file) - len(chunks[len(chunks)-1])
	for _, size := range []int{0, 1, len(file) / 2, withoutLastChunk, len(file) - 1} {
		try(fmt.Sprintf("that is truncated after %d of %d bytes", size, len(file)), file[:size], snapshot.ErrCorrupt)
	}
	try("with a byte after its end", append(slices.Clone(file), 0), allRefusals...)
	try("with two snapshots", append(slices.Clone(file), file...), allRefusals...)
}

// The file contains a snapshot that differs from the accepted one.
func TestFileOfOtherSnapshotIsNotInstalled(t *testing.T) {
	for name, change := range map[string]func(h *snapshot.Header){
		"position":      func(h *snapshot.Header) { h.Position.Index++ },
		"receiver":      func(h *snapshot.Header) { h.To.ID++ },
		"region":        func(h *snapshot.Header) { h.RegionID, h.Region.ID = 2, 2 },
		"epoch":         func(h *snapshot.Header) { h.Region.Epoch.Version++ },
		"configuration": func(h *snapshot.Header) { h.ConfState.Voters = []uint64{11, 12} },
		"term":          func(h *snapshot.Header) { h.Term++ },
	} {
		f := newFixture(t)
		_, chunks := f.stream()
		h := headerOf(testRange)
		change(&h)
		t.Logf("the accepted header and the header in the file differ in the %s", name)
		old := pairsAround("old")
		e := f.engineWith(old...)
		batches, err := f.install(e, h, joined(chunks))
		f.check(errors.Is(err, snapshot.ErrMismatch), "the installer refuses the file with ErrMismatch",
			"%v", err)
		f.check(batches == 0, "the installer refuses the file before it returns a batch", "%d batches", batches)
		f.samePairs("the unchanged engine", f.pairsOf(e), old)
	}
}

// The store crashes after 0, 1, 2, ... batches, and the disk keeps a random portion of the unsynced
// writes. If the records survived, the whole snapshot must be there. Otherwise the test reinstalls
// the snapshot, which must give the same result as if there had been no crash.
func TestInstallationCanStartAgain(t *testing.T) {
	fresh := largeRegion("new", 10, 8)
	old := append(largeRegion("old", 550, 1), pairsAround("around")...)
	old = append(old, pair{engine.Default, "ghost", "old"}) // in the region, but not in the snapshot
	f := newFixture(t)
	h := headerOf(testRange)
	file := f.fileOf(h, fresh)
	want := inside(fresh, testRange)
	around := outside(old, testRange)

	finished := false
	for batchesBeforeCrash := 0; !finished; batchesBeforeCrash++ {
		rng := rand.New(rand.NewPCG(uint64(batchesBeforeCrash), 3))
		disk := mem.NewDisk(rng, mem.Options{})
		e := f.mount(disk)
		batch := new(engine.Batch)
		for _, p := range old {
			batch.Put(p.cf, []byte(p.key), []byte(p.value))
		}
		require.NoError(t, e.Write(batch, engine.Synced), "writing the old data")

		in := f.startInstall(e, h, file)
		for range batchesBeforeCrash {
			more, err := in.step()
			require.NoError(t, err, "writing the next batch")
			if !more {
				finished = true
				break
			}
		}

		t.Logf("the store crashes after %d batches", batchesBeforeCrash)
		disk.Crash()
		e = f.mount(disk)
		got := f.pairsOf(e)
		if hasRecords(got) {
			f.samePairs("inside the region, if the records exist", inside(got, testRange), want)
			continue
		}

		_, err := f.install(e, h, file)
		require.NoError(t, err, "installing the snapshot again")
		got = f.pairsOf(e)
		f.samePairs("inside the region, after the second installation", inside(got, testRange), want)
		isRecord := func(p pair) bool { return p.key == recordKey }
		gotAround := slices.DeleteFunc(outside(got, testRange), isRecord)
		f.samePairs("outside of the region", gotAround, slices.Clone(around))
	}
}

// mount opens an engine on a disk that may hold data.
func (f *fixture) mount(disk *mem.Disk) *simstore.Engine {
	f.t.Helper()
	e, err := mem.Open(disk)
	require.NoError(f.t, err, "opening an engine")
	return &simstore.Engine{Engine: e}
}
