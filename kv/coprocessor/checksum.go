// A table's checksum is the XOR of the CRC-64 of each key-value pair. XOR can be applied in any
// order, so the checksum doesn't depend on how the table is divided into regions.

package coprocessor

import (
	"bytes"
	"fmt"
	"hash/crc64"

	"tinykv/kv/coprocessor/expr"
	"tinykv/proto/tipb"
)

var ecma = crc64.MakeTable(crc64.ECMA)

// runChecksum returns the checksum of the cursor's pairs. The plan may include a rewrite rule,
// which says that the keys used to have a different prefix, for example before a backup was
// restored. Without a rule, both prefixes are empty.
func runChecksum(c *cursor, req Request) (*tipb.ChecksumResponse, error) {
	var plan tipb.ChecksumRequest
	if err := decodePlan(req.Plan, &plan); err != nil {
		return nil, err
	}
	oldPrefix := plan.Rule.GetOldPrefix()
	newPrefix := plan.Rule.GetNewPrefix()
	prefixCRC := crc64.Checksum(oldPrefix, ecma)
	sum := &tipb.ChecksumResponse{}
	err := c.each(func(key, value []byte) error {
		// Treat the key as if it had oldPrefix instead of newPrefix.
		suffix, ok := bytes.CutPrefix(key, newPrefix)
		if !ok {
			return fmt.Errorf("%w: key %x doesn't have the rewrite rule's prefix %x", expr.ErrInvalid, key, newPrefix)
		}
		keyCRC := crc64.Update(prefixCRC, ecma, suffix)
		sum.Checksum ^= crc64.Update(keyCRC, ecma, value)
		sum.TotalKvs++
		sum.TotalBytes += uint64(len(oldPrefix) + len(suffix) + len(value))
		return nil
	})
	return sum, err
}
