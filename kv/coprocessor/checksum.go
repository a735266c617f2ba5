// Checksum: a fingerprint of a table that doesn't depend on where its regions end, because XOR can
// be taken in any order.

package coprocessor

import (
	"bytes"
	"fmt"
	"hash/crc64"

	"tinykv/kv/coprocessor/expr"
	"tinykv/proto/tipb"
)

var ecma = crc64.MakeTable(crc64.ECMA)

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
		// The key counts as if it had oldPrefix in place of newPrefix.
		suffix, ok := bytes.CutPrefix(key, newPrefix)
		if !ok {
			return fmt.Errorf("%w: the key %x lacks the prefix %x of the rewrite rule", expr.ErrInvalid, key, newPrefix)
		}
		keyCRC := crc64.Update(prefixCRC, ecma, suffix)
		sum.Checksum ^= crc64.Update(keyCRC, ecma, value)
		sum.TotalKvs++
		sum.TotalBytes += uint64(len(oldPrefix) + len(suffix) + len(value))
		return nil
	})
	return sum, err
}
