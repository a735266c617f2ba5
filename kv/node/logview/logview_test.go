package logview

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/screen"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/raftlog/segment"
	"tinykv/kv/raw"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/storepb"
	"tinykv/raft"
)

func entryOf(t *testing.T, c command.Command) raft.Entry {
	t.Helper()
	data, err := command.Encode(c)
	require.NoError(t, err)
	return raft.Entry{Data: data}
}

func writeOf(t *testing.T, fill func(*engine.Batch)) raft.Entry {
	t.Helper()
	batch := new(engine.Batch)
	fill(batch)
	return entryOf(t, command.Write{Batch: batch})
}

func TestEntriesAreDescribedAsUsersTypedThem(t *testing.T) {
	a, one := mvcc.NewKey([]byte("a")), []byte("1")
	expiring, err := raw.Put(engine.RawLock, []byte("a\n"), one, 60, 0)
	require.NoError(t, err)
	remove := raft.ConfChange{Changes: []raft.ConfChangeSingle{{Type: raft.ConfChangeRemoveNode, NodeID: 4}}}
	split := func(start []byte) raft.Entry {
		return entryOf(t, command.Split{Regions: []command.NewRegion{{ID: 7, Start: start, PeerIDs: []uint64{8}}}})
	}
	epoch := time.Unix(0, 0).Format("15:04:05.000")
	commit := fmt.Sprintf(`commit "a" at %[1]s+6: delete (start %[1]s+5); unlock "a"`, epoch)
	for want, entry := range map[string]raft.Entry{
		"no-op":                     {},
		"remove peer 4":             {Type: raft.EntryConfChange, Data: remove.Encode()},
		`split off region 7 at "a"`: split(a),
		`split off region 7 at "g"`: split([]byte("g")),

		`put "a\x0a" "1" until 1970-01-01T00:01:00Z in column family lock`: entryOf(t, command.Write{Batch: expiring}),
		fmt.Sprintf(`lock "a": put "1" (start %s+5)`, epoch): writeOf(t, func(b *engine.Batch) {
			mvcc.PutLock(b, a, mvcc.Lock{Kind: mvcc.KindPut, Primary: []byte("a"), StartTS: 5, ShortValue: one})
		}),
		commit: writeOf(t, func(b *engine.Batch) {
			mvcc.PutWrite(b, a, 6, mvcc.Write{Kind: mvcc.KindDelete, StartTS: 5})
			mvcc.DeleteLock(b, a)
		}),
		strings.Repeat(`delete "1"; `, maxParts) + "and 92 more": writeOf(t, func(b *engine.Batch) {
			for range 100 {
				b.Delete(engine.Raw, one)
			}
		}),
	} {
		assert.Equal(t, want, describe(entry))
	}
}

func TestCorruptEntryIsDescribedAsUnreadable(t *testing.T) {
	assert.Contains(t, describe(raft.Entry{Data: []byte("junk")}), "unreadable: ")
}

// replicaWith returns a replica whose entries have the given terms.
func replicaWith(store, compacted, committed uint64, terms ...uint64) Replica {
	log := &storepb.ReplicaLog{
		Role: "follower", Term: 7, Compacted: compacted, Committed: committed, Applied: committed, Last: compacted,
	}
	for _, term := range terms {
		log.Last++
		log.Entries = append(log.Entries, &storepb.DescribedEntry{Index: log.Last, Term: term, Command: "no-op"})
	}
	return Replica{Store: store, Log: log}
}

func TestTableMarksConflictsCompactionAndUncommittedEntries(t *testing.T) {
	table := Table{Replicas: []Replica{
		replicaWith(1, 5, 6, 6, 6), replicaWith(2, 6, 7, 7, 7), {Store: 3, Problem: "no answer"},
	}}
	assert.Equal(t, `STORE  ROLE      TERM  COMPACTED  APPLIED  COMMITTED  LAST
1      follower  7     5          6        6          7
2      follower  7     6          7        7          8
store 3: no answer

INDEX  S1   S2   COMMAND
6      6    ~    no-op
7 !    (6)  .    no-op
7 !    .    7    no-op
8      .    (7)  no-op

Cells show terms.  ( ) not known to be committed  ~ compacted  ! conflict`, table.Text(80))
}

func TestLongCommandIsCutUnlessItsIndexIsAskedFor(t *testing.T) {
	table := Table{Replicas: []Replica{replicaWith(1, 5, 6, 6)}}
	table.Replicas[0].Log.Entries[0].Command = strings.Repeat("你好 ", 40) + "end"
	for span, isWhole := range map[Span]bool{{}: false, {From: 6, To: 6}: true} {
		table.Span = span
		text := table.Text(80)
		assert.Equal(t, isWhole, strings.Contains(text, " end\n"), text)
		for line := range strings.SplitSeq(text, "\n") {
			assert.LessOrEqual(t, screen.Width(line), 80, line)
		}
	}
}

func TestZeroSpanHasTheEndOfEachLog(t *testing.T) {
	replicas := []Replica{
		{Log: &storepb.ReplicaLog{Last: 100}}, {Log: &storepb.ReplicaLog{Compacted: 17, Last: 20}}, {},
	}
	indexes, _ := Span{}.Indexes(replicas, MaxEntries)
	assert.Equal(t, []uint64{18, 19, 20, 94, 95, 96, 97, 98, 99, 100}, indexes)
}

func TestLongSpanStopsAtTheLimit(t *testing.T) {
	replicas := []Replica{{Log: &storepb.ReplicaLog{Compacted: 5, Last: 1 << 40}}}
	indexes, more := Span{From: 1, To: math.MaxUint64}.Indexes(replicas, 3)
	assert.Equal(t, []uint64{6, 7, 8}, indexes)
	assert.True(t, more)
}

func TestBadSpansAreRefused(t *testing.T) {
	for _, bounds := range [][2]string{{"x", ""}, {"0", ""}, {"-1", "5"}, {"7", "6"}} {
		_, err := ParseSpan(bounds[0], bounds[1])
		assert.Error(t, err, bounds)
	}
}

func TestEntriesPastTheByteLimitKeepTheirTerms(t *testing.T) {
	log, err := segment.Open("raft", segment.Options{FS: vfs.NewMem()})
	require.NoError(t, err)
	defer log.Close()
	data := bytes.Repeat([]byte("x"), 100)
	var batch raftlog.Batch
	batch.Create(1, raftlog.Position{Index: 5, Term: 5}, raft.HardState{Term: 6, Commit: 5})
	batch.Append(1, []raft.Entry{{Index: 6, Term: 5, Data: data}, {Index: 7, Term: 6, Data: data}})
	require.NoError(t, log.Write(&batch, engine.Synced))

	read, err := readExcerpt(log, 1, []uint64{5, 6, 7, 8}, len(data))
	require.NoError(t, err)
	assert.Equal(t, []raft.Entry{{Index: 6, Term: 5, Data: data}, {Index: 7, Term: 6}}, read.entries)
	assert.Contains(t, read.describe().Entries[1].Command, "not read")
}
