// Command encoding.
//
//	┌───────────┬────────┬───────────────────────────────┬────────────┐
//	│ version u8│ kind u8│ body                          │ crc32c  u32│
//	└───────────┴────────┴───────────────────────────────┴────────────┘
//
// The body depends on the kind. Its numbers are uvarints unless marked u8. An epoch is two numbers:
// ConfVer and Version.
//
//	command          kind  body
//	Write            1     epoch; then operations, up to the checksum. Each operation is:
//	                       kind u8, column family u8, key length, value length, key, value
//	CompactLog       2     index, term
//	Split            3     epoch; then new regions, up to the checksum. Each new region is:
//	                       id, start key length, start key, number of peers, the peers' ids
//	PrepareMerge     4     epoch, id of the target, epoch of the target
//	CommitMerge      5     epoch, id of the source, index, term
//	RollbackMerge    6     index, term
//	ComputeChecksum  7     epoch
//
// The checksum is little-endian and covers everything before it. It travels with the command from
// the proposer to every replica that applies it.

package command

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"tinykv/kv/engine"
	"tinykv/kv/region"
)

const (
	version           = 1 // format version
	kindWrite         = 1
	kindCompactLog    = 2
	kindSplit         = 3
	kindPrepareMerge  = 4
	kindCommitMerge   = 5
	kindRollbackMerge = 6
	kindChecksum      = 7

	headBytes   = 2 // version and kind
	sumBytes    = 4 // the checksum
	opHeadBytes = 2 // an operation's kind and column family
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode encodes a command into a new buffer, which it allocates once. c must be a value such as
// Write{...}, not a pointer to one. Errors: ErrTooLarge, ErrNotAValue.
func Encode(c Command) ([]byte, error) {
	size := sizeOf(c)
	if size > MaxSize {
		return nil, fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, size, MaxSize)
	}
	buf := make([]byte, 0, size)
	switch c := c.(type) {
	case Write:
		buf = appendHead(buf, kindWrite, c.Epoch.ConfVer, c.Epoch.Version)
		for op := range c.Batch.Ops() {
			buf = append(buf, byte(op.Kind), byte(op.CF))
			buf = appendNumbers(buf, uint64(len(op.Key)), uint64(len(op.Value)))
			buf = append(append(buf, op.Key...), op.Value...)
		}
	case CompactLog:
		buf = appendHead(buf, kindCompactLog, c.Index, c.Term)
	case Split:
		buf = appendHead(buf, kindSplit, c.Epoch.ConfVer, c.Epoch.Version)
		for i := range c.Regions {
			buf = appendRegion(buf, &c.Regions[i])
		}
	case PrepareMerge:
		buf = appendHead(buf, kindPrepareMerge, c.Epoch.ConfVer, c.Epoch.Version)
		buf = binary.AppendUvarint(buf, c.Target)
		buf = appendNumbers(buf, c.TargetEpoch.ConfVer, c.TargetEpoch.Version)
	case CommitMerge:
		buf = appendHead(buf, kindCommitMerge, c.Epoch.ConfVer, c.Epoch.Version)
		buf = binary.AppendUvarint(buf, c.Source)
		buf = appendNumbers(buf, c.Index, c.Term)
	case ComputeChecksum:
		buf = appendHead(buf, kindChecksum, c.Epoch.ConfVer, c.Epoch.Version)
	case RollbackMerge:
		buf = appendHead(buf, kindRollbackMerge, c.Index, c.Term)
	default: // a pointer has its value type's methods, so the compiler accepts it
		return nil, ErrNotAValue
	}
	return binary.LittleEndian.AppendUint32(buf, crc32.Checksum(buf, castagnoli)), nil
}

// sizeOf returns the exact encoded length of a write or split, and an upper bound for other
// commands.
func sizeOf(c Command) int {
	size := headBytes + sumBytes
	switch c := c.(type) {
	case Write:
		size += numberBytes(c.Epoch.ConfVer) + numberBytes(c.Epoch.Version)
		for op := range c.Batch.Ops() {
			k, v := len(op.Key), len(op.Value)
			size += opHeadBytes + numberBytes(uint64(k)) + numberBytes(uint64(v)) + k + v
		}
	case CompactLog:
		size += numberBytes(c.Index) + numberBytes(c.Term)
	case Split:
		size += numberBytes(c.Epoch.ConfVer) + numberBytes(c.Epoch.Version)
		for i := range c.Regions {
			size += len(appendRegion(nil, &c.Regions[i]))
		}
	case PrepareMerge, CommitMerge, RollbackMerge, ComputeChecksum:
		size += 5 * binary.MaxVarintLen64 // none of these has more than five numbers
	}
	return size
}

// appendHead appends the version, the kind, and the two numbers that begin every body.
func appendHead(buf []byte, kind byte, a, b uint64) []byte {
	return appendNumbers(append(buf, version, kind), a, b)
}

func appendRegion(buf []byte, r *NewRegion) []byte {
	buf = appendNumbers(buf, r.ID, uint64(len(r.Start)))
	buf = append(buf, r.Start...)
	buf = binary.AppendUvarint(buf, uint64(len(r.PeerIDs)))
	for _, id := range r.PeerIDs {
		buf = binary.AppendUvarint(buf, id)
	}
	return buf
}

func appendNumbers(buf []byte, a, b uint64) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(buf, a), b)
}

// numberBytes returns the length of n as a uvarint, which stores seven bits per byte.
func numberBytes(n uint64) int {
	size := 1
	for ; n >= 0x80; n >>= 7 {
		size++
	}
	return size
}

// Decode decodes a command. Its keys and values are slices of the argument, which must not be
// modified afterwards. A decoded batch passes engine.Batch.Check. Errors: ErrCorrupt, ErrNewer.
func Decode(data []byte) (Command, error) {
	kind, d, err := open(data)
	if err != nil {
		return nil, err
	}
	// Every body begins with two numbers: an epoch, or an index and a term.
	a, b := d.number(), d.number()
	epoch := region.Epoch{ConfVer: a, Version: b}
	switch kind {
	case kindCompactLog:
		return CompactLog{Index: a, Term: b}, d.end()
	case kindPrepareMerge:
		c := PrepareMerge{
			Epoch:       epoch,
			Target:      d.number(),
			TargetEpoch: region.Epoch{ConfVer: d.number(), Version: d.number()},
		}
		return c, d.end()
	case kindCommitMerge:
		c := CommitMerge{Epoch: epoch, Source: d.number(), Index: d.number(), Term: d.number()}
		return c, d.end()
	case kindRollbackMerge:
		return RollbackMerge{Index: a, Term: b}, d.end()
	case kindChecksum:
		return ComputeChecksum{Epoch: epoch}, d.end()
	case kindSplit:
		c := Split{Epoch: epoch}
		for len(d.rest) > 0 {
			c.Regions = append(c.Regions, d.region())
		}
		return c, d.err
	}
	return d.write(epoch) // open has checked the kind, so only kindWrite is left
}

// write decodes and checks the operations of a Write.
func (d *decoder) write(epoch region.Epoch) (Command, error) {
	w := Write{Epoch: epoch, Batch: &engine.Batch{}}
	w.Batch.Grow(d.count())
	for len(d.rest) > 0 && d.err == nil {
		w.Batch.Take(d.operation())
	}
	if d.err != nil {
		return nil, d.err
	}
	if err := w.Batch.Check(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return w, nil
}

// Check verifies a command's checksum, version and kind without decoding it. Errors: ErrCorrupt,
// ErrNewer.
func Check(data []byte) error {
	_, _, err := open(data)
	return err
}

// IsWrite reports whether an encoded command is a Write, without decoding it.
func IsWrite(data []byte) bool { return len(data) > headBytes && data[1] == kindWrite }

// IsCommitMerge reports whether an encoded command is a CommitMerge, without decoding it.
func IsCommitMerge(data []byte) bool { return len(data) > headBytes && data[1] == kindCommitMerge }

// EpochOf returns the epoch at which an encoded command was proposed, without decoding the rest.
// The result is zero if the command has no epoch or data is empty. It doesn't validate data.
func EpochOf(data []byte) region.Epoch {
	if len(data) <= headBytes || data[1] == kindCompactLog || data[1] == kindRollbackMerge {
		return region.Epoch{}
	}
	d := decoder{rest: data[headBytes:]}
	return region.Epoch{ConfVer: d.number(), Version: d.number()}
}

// open verifies the checksum, version and kind, and returns a decoder for the body.
func open(data []byte) (kind byte, d decoder, err error) {
	switch {
	case len(data) < headBytes+sumBytes || len(data) > MaxSize:
		return 0, d, fmt.Errorf("%w: %d bytes", ErrCorrupt, len(data))
	case data[0] > version:
		return 0, d, fmt.Errorf("%w: %d, this program supports %d", ErrNewer, data[0], version)
	}
	body := data[:len(data)-sumBytes]
	sum := binary.LittleEndian.Uint32(data[len(data)-sumBytes:])
	if crc32.Checksum(body, castagnoli) != sum {
		return 0, d, fmt.Errorf("%w: wrong checksum", ErrCorrupt)
	}
	kind = body[1]
	knownKind := kind >= kindWrite && kind <= kindChecksum
	if !knownKind || body[0] != version {
		return 0, d, fmt.Errorf("%w: version %d, kind %d", ErrCorrupt, body[0], kind)
	}
	return kind, decoder{rest: body[headBytes:]}, nil
}

// decoder reads the rest of a body. After its first failure it returns zeros.
type decoder struct {
	rest []byte
	err  error
}

func (d *decoder) fail(what string) {
	if d.err == nil {
		d.err = fmt.Errorf("%w: %s", ErrCorrupt, what)
	}
	d.rest = nil
}

// end returns the first error. Trailing bytes count as an error.
func (d *decoder) end() error {
	if len(d.rest) > 0 {
		d.fail("trailing bytes")
	}
	return d.err
}

func (d *decoder) number() uint64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 || size != numberBytes(n) { // only the shortest form is valid, so each command has a unique encoding
		d.fail("bad uvarint")
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

// bytes returns the next n bytes, without spare capacity that an append could overwrite.
func (d *decoder) bytes(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.fail("unexpected end")
		return nil
	}
	p := d.rest[:n:n]
	d.rest = d.rest[n:]
	return p
}

func (d *decoder) operation() engine.Op {
	head := d.bytes(opHeadBytes)
	keyLen, valueLen := d.number(), d.number()
	key, value := d.bytes(keyLen), d.bytes(valueLen)
	if d.err != nil {
		return engine.Op{}
	}
	op := engine.Op{Kind: engine.OpKind(head[0]), CF: engine.CF(head[1]), Key: key, Value: value}
	switch op.Kind {
	case engine.OpPut, engine.OpDeleteRange:
	case engine.OpDelete:
		if len(value) > 0 {
			d.fail("a delete with a value")
		}
		op.Value = nil
	default:
		d.fail(fmt.Sprintf("unknown operation %d", op.Kind))
	}
	return op
}

func (d *decoder) region() NewRegion {
	id, length := d.number(), d.number()
	r := NewRegion{ID: id, Start: d.bytes(length)}
	for n := d.number(); n > 0 && d.err == nil; n-- {
		r.PeerIDs = append(r.PeerIDs, d.number())
	}
	return r
}

// count returns the number of remaining operations, so that they need only one allocation.
func (d *decoder) count() int {
	probe := *d // a copy, so that d keeps its position
	n := 0
	for len(probe.rest) > 0 && probe.err == nil {
		probe.bytes(opHeadBytes)
		keyLen, valueLen := probe.number(), probe.number()
		probe.bytes(keyLen)
		probe.bytes(valueLen)
		n++
	}
	return n
}
