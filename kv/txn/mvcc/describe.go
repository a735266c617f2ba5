// Timestamps, and operations on transactional records, in words.

package mvcc

import (
	"fmt"
	"time"

	"tinykv/internal/wording"
	"tinykv/kv/engine"
)

// DescribeTS returns a timestamp's local time of day, followed by its logical counter if that isn't
// zero: "15:04:05.123+2".
func DescribeTS(ts uint64) string {
	const logicalBits = 18
	text := time.UnixMilli(int64(ts >> logicalBits)).Format("15:04:05.000")
	if logical := ts % (1 << logicalBits); logical > 0 {
		text += fmt.Sprintf("+%d", logical)
	}
	return text
}

// DescribeOp returns the step of a transaction that an operation carries out, such as
// `unlock "a"`. Error: engine.ErrCorrupt.
func DescribeOp(op engine.Op) (string, error) {
	if op.Kind == engine.OpDeleteRange {
		return fmt.Sprintf("delete a range of the %s column family", op.CF), nil
	}
	key, ts := Key(op.Key), uint64(0)
	if op.CF != engine.Lock {
		var err error
		if key, ts, err = splitVersion(op.Key); err != nil {
			return "", err
		}
	}
	user, err := key.User()
	if err != nil {
		return "", err
	}
	name, at := wording.Key(user), DescribeTS(ts)

	switch {
	case op.Kind == engine.OpDelete && op.CF == engine.Lock:
		return "unlock " + name, nil
	case op.Kind == engine.OpDelete:
		return fmt.Sprintf("drop %s at %s from the %s column family", name, at, op.CF), nil
	case op.CF == engine.Default:
		return fmt.Sprintf("value %s %s (start %s)", name, wording.Key(op.Value), at), nil
	case op.CF == engine.Lock:
		lock, err := decodeLock(op.Value)
		if err != nil {
			return "", err
		}
		change := lock.Kind.with(lock.ShortValue)
		return fmt.Sprintf("lock %s: %s (start %s)", name, change, DescribeTS(lock.StartTS)), nil
	}
	write, err := decodeWrite(op.Value)
	if err != nil {
		return "", err
	}
	if write.Kind == KindRollback {
		return fmt.Sprintf("roll back %s (start %s)", name, at), nil
	}
	change := write.Kind.with(write.ShortValue)
	return fmt.Sprintf("commit %s at %s: %s (start %s)", name, at, change, DescribeTS(write.StartTS)), nil
}

// with returns the name of a kind, followed by the record's value if it holds one.
func (k Kind) with(shortValue []byte) string {
	if shortValue == nil {
		return k.String()
	}
	return k.String() + " " + wording.Key(shortValue)
}
