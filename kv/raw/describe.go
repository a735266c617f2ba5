// Operations on raw pairs in words, for the shell's log command.

package raw

import (
	"fmt"
	"strings"
	"time"

	"tinykv/internal/wording"
	"tinykv/kv/engine"
)

// DescribeOp returns the raw command that an operation carries out, such as `put "a" "1"`. Error:
// engine.ErrCorrupt.
func DescribeOp(op engine.Op) (string, error) {
	var text string
	switch op.Kind {
	case engine.OpDelete:
		text = "delete " + wording.Key(op.Key)
	case engine.OpDeleteRange:
		text = fmt.Sprintf("delete-range %s %s", wording.Key(op.Key), wording.Key(op.Value))
	default:
		value, expiresAt, err := decodeValue(op.Value)
		if err != nil {
			return "", err
		}
		text = fmt.Sprintf("put %s %s", wording.Key(op.Key), wording.Key(value))
		if expiresAt != noExpiry {
			text += " until " + time.Unix(int64(expiresAt), 0).UTC().Format(time.RFC3339)
		}
	}
	if op.CF != engine.Raw {
		text += " in column family " + strings.TrimPrefix(op.CF.String(), "raw ")
	}
	return text, nil
}
