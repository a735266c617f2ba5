// An entry's command in words.

package logview

import (
	"fmt"
	"strings"

	"tinykv/internal/wording"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raw"
	"tinykv/kv/txn/mvcc"
	"tinykv/raft"
)

// maxParts is how many operations of a batch, or new regions of a split, are spelled out.
const maxParts = 8

// describe returns an entry's command as one line. If the command can't be decoded, the line says
// why: the other entries are still worth showing.
func describe(e raft.Entry) string {
	decode := describeCommand
	if e.Type == raft.EntryConfChange {
		decode = describeConfChange
	}
	text, err := decode(e.Data)
	if err != nil {
		return "unreadable: " + err.Error()
	}
	return text
}

var confChangeFormats = map[raft.ConfChangeType]string{
	raft.ConfChangeAddNode:    "make peer %d a voter",
	raft.ConfChangeAddLearner: "make peer %d a learner",
	raft.ConfChangeRemoveNode: "remove peer %d",
}

func describeConfChange(data []byte) (string, error) {
	cc, err := raft.DecodeConfChange(data)
	if err != nil || len(cc.Changes) == 0 {
		return "leave the joint configuration", err
	}
	var parts []string
	for _, change := range cc.Changes {
		parts = append(parts, fmt.Sprintf(confChangeFormats[change.Type], change.NodeID))
	}
	return join(parts, len(parts)), nil
}

func describeCommand(data []byte) (string, error) {
	if len(data) == 0 {
		return "no-op", nil
	}
	decoded, err := command.Decode(data)
	if err != nil {
		return "", err
	}
	switch c := decoded.(type) {
	case command.Write:
		return describeBatch(c.Batch)
	case command.Split:
		return describeSplit(c), nil
	case command.CompactLog:
		return fmt.Sprintf("compact the log up to index %d", c.Index), nil
	case command.PrepareMerge:
		return fmt.Sprintf("prepare to merge into region %d", c.Target), nil
	case command.CommitMerge:
		return fmt.Sprintf("merge region %d into this one", c.Source), nil
	case command.RollbackMerge:
		return fmt.Sprintf("cancel the merge of index %d", c.Index), nil
	case command.ComputeChecksum:
		return "compute a checksum", nil
	}
	return "", fmt.Errorf("unknown command %T", decoded)
}

func describeSplit(split command.Split) string {
	var parts []string
	for _, r := range split.Regions[:min(len(split.Regions), maxParts)] {
		// In a transactional cluster, a region starts at an encoded key. A log doesn't record the
		// kind of its cluster, so a boundary is shown decoded if it is a whole encoded key.
		start, err := mvcc.Key(r.Start).User()
		if err != nil {
			start = r.Start
		}
		parts = append(parts, fmt.Sprintf("split off region %d at %s", r.ID, wording.Key(start)))
	}
	return join(parts, len(split.Regions))
}

func describeBatch(batch *engine.Batch) (string, error) {
	if batch.Len() == 0 {
		return "an empty write", nil
	}
	var parts []string
	for op := range batch.Ops() {
		if len(parts) == maxParts {
			break
		}
		text, err := describeOp(op)
		if err != nil {
			return "", err
		}
		parts = append(parts, text)
	}
	return join(parts, batch.Len()), nil
}

func describeOp(op engine.Op) (string, error) {
	switch op.CF {
	case engine.Default, engine.Lock, engine.Write:
		return mvcc.DescribeOp(op)
	case engine.Meta: // a log holds no other operation on this column family
		return "raise the safe point", nil
	}
	return raw.DescribeOp(op)
}

// join returns the first parts of a command that has total parts.
func join(parts []string, total int) string {
	if total > len(parts) {
		parts = append(parts, fmt.Sprintf("and %d more", total-len(parts)))
	}
	return strings.Join(parts, "; ")
}
