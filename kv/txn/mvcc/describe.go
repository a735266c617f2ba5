// Operations on transactional records in words, for the shell's log command.

package mvcc

import (
	"fmt"

	"tinykv/internal/wording"
	"tinykv/kv/engine"
)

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
	name := wording.Key(user)

	switch {
	case op.Kind == engine.OpDelete && op.CF == engine.Lock:
		return "unlock " + name, nil
	case op.Kind == engine.OpDelete:
		return fmt.Sprintf("drop %s at %d from the %s column family", name, ts, op.CF), nil
	case op.CF == engine.Default:
		return fmt.Sprintf("value %s %s (start %d)", name, wording.Key(op.Value), ts), nil
	case op.CF == engine.Lock:
		lock, err := decodeLock(op.Value)
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("lock %s: %s (start %d)", name, lock.Kind.with(lock.ShortValue), lock.StartTS), nil
	}
	write, err := decodeWrite(op.Value)
	if err != nil {
		return "", err
	}
	if write.Kind == KindRollback {
		return fmt.Sprintf("roll back %s (start %d)", name, ts), nil
	}
	change := write.Kind.with(write.ShortValue)
	return fmt.Sprintf("commit %s: %s (start %d, commit %d)", name, change, write.StartTS, ts), nil
}

// with returns the name of a kind, followed by the record's value if it holds one.
func (k Kind) with(shortValue []byte) string {
	if shortValue == nil {
		return k.String()
	}
	return k.String() + " " + wording.Key(shortValue)
}
