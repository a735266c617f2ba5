// The data file.
//
//	"tinykv backup 1\n" │ record │ record │ ... │ 0 │ XOR, Pairs, Bytes of the Checksum (8 bytes each)
//
//	record:  key length + 1 │ value length + 1, or 0 for a delete │ commit timestamp │ expiry │
//	         key │ value │ CRC-32C (4 bytes)
//
// Numbers with no size given are unsigned varints; the others are big-endian. A record's first
// number is never 0, so a 0 in that position marks the end of the records. The CRC-32C covers all
// preceding bytes of the record.

package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"hash/crc64"
	"io"
)

const (
	magic = "tinykv backup 1\n"
	// maxPairBytes is more than any store accepts. It limits how much a Reader allocates if a
	// length is corrupt.
	maxPairBytes = 16 << 20
	bufferBytes  = 64 << 10
)

// ErrDamaged means that a backup differs from what was written. Use another copy.
var ErrDamaged = errors.New("the backup is corrupt")

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	ecma       = crc64.MakeTable(crc64.ECMA)
)

// Pair is an unencoded user key and its value.
type Pair struct {
	Key, Value []byte
	CommitTS   uint64 // the version's commit timestamp; 0 if it is not kept
	ExpiresAt  uint64 // when a raw pair expires, in seconds since 1970; 0 means never
	Deleted    bool   // the version is a delete and has no value
}

// Checksum is the checksum of a set of pairs: TiKV's crc64xor, total_kvs and total_bytes. It covers
// only keys and values.
type Checksum struct {
	XOR   uint64 `json:"crc64xor"` // XOR of the CRC-64 (ECMA) of each key followed by its value
	Pairs uint64 `json:"total_kvs"`
	Bytes uint64 `json:"total_bytes"` // the total length of all keys and values
}

// Add adds a pair to the set.
func (c *Checksum) Add(key, value []byte) {
	c.Merge(Checksum{
		XOR:   crc64.Update(crc64.Checksum(key, ecma), ecma, value),
		Pairs: 1,
		Bytes: uint64(len(key) + len(value)),
	})
}

// Merge adds a disjoint set of pairs.
func (c *Checksum) Merge(o Checksum) {
	c.XOR ^= o.XOR
	c.Pairs += o.Pairs
	c.Bytes += o.Bytes
}

// Summary describes a complete data file.
type Summary struct {
	Checksum
	Size   uint64 `json:"size"`   // the file's size in bytes
	SHA256 []byte `json:"sha256"` // the file's hash
}

// tally computes the Summary of the bytes and pairs that pass through a Writer or a Reader.
type tally struct {
	sum     Checksum
	size    uint64
	digest  hash.Hash
	lastKey []byte // the key of the previous pair
}

// Write implements io.Writer.
func (t *tally) Write(b []byte) (int, error) {
	t.size += uint64(len(b))
	return t.digest.Write(b)
}

// add counts a pair. If the key is not greater than the previous one, it counts nothing and returns
// false.
func (t *tally) add(p Pair) bool {
	if t.sum.Pairs > 0 && bytes.Compare(p.Key, t.lastKey) <= 0 {
		return false
	}
	t.lastKey = append(t.lastKey[:0], p.Key...)
	t.sum.Add(p.Key, p.Value)
	return true
}

func (t *tally) summary() Summary {
	return Summary{Checksum: t.sum, Size: t.size, SHA256: t.digest.Sum(nil)}
}

// appendRecord appends a pair's record to b, without the CRC.
func appendRecord(b []byte, p Pair) []byte {
	valueField := uint64(len(p.Value)) + 1
	if p.Deleted {
		valueField = 0
	}
	for _, n := range []uint64{uint64(len(p.Key)) + 1, valueField, p.CommitTS, p.ExpiresAt} {
		b = binary.AppendUvarint(b, n)
	}
	b = append(b, p.Key...)
	return append(b, p.Value...)
}

// Writer writes a data file.
type Writer struct {
	out    *bufio.Writer // remembers its first error and returns it from every later call
	tally  tally
	record []byte // a buffer reused by each Add
}

// NewWriter starts a data file. After Finish, the caller must sync and close the underlying writer.
func NewWriter(out io.Writer) *Writer {
	w := &Writer{tally: tally{digest: sha256.New()}}
	w.out = bufio.NewWriterSize(io.MultiWriter(out, &w.tally), bufferBytes)
	_, _ = w.out.WriteString(magic)
	return w
}

// Add appends a pair. The caller may reuse the pair's slices afterwards. Add fails if the key is
// not greater than the previous one, or if the pair exceeds 16 MiB.
func (w *Writer) Add(p Pair) error {
	if p.Deleted {
		p.Value = nil
	}
	if size := len(p.Key) + len(p.Value); size > maxPairBytes {
		return fmt.Errorf("key %.60q: the pair is %d bytes, the limit is %d", p.Key, size, maxPairBytes)
	}
	if !w.tally.add(p) {
		return fmt.Errorf("key %.60q is not greater than the previous key, %.60q", p.Key, w.tally.lastKey)
	}
	w.record = appendRecord(w.record[:0], p)
	w.record = binary.BigEndian.AppendUint32(w.record, crc32.Checksum(w.record, castagnoli))
	_, err := w.out.Write(w.record)
	return err
}

// Finish writes the end of the file.
func (w *Writer) Finish() (Summary, error) {
	_ = w.out.WriteByte(0)
	_ = binary.Write(w.out, binary.BigEndian, w.tally.sum)
	if err := w.out.Flush(); err != nil {
		return Summary{}, err
	}
	return w.tally.summary(), nil
}

// Reader reads a data file.
type Reader struct {
	in     *bufio.Reader
	tally  tally
	record []byte // a buffer reused by each Next
	err    error  // returned by all later calls to Next
}

// NewReader returns a Reader for the given data file.
func NewReader(in io.Reader) *Reader {
	r := &Reader{tally: tally{digest: sha256.New()}}
	r.in = bufio.NewReaderSize(io.TeeReader(in, &r.tally), bufferBytes)
	got := make([]byte, len(magic))
	r.err = r.read(got)
	if r.err == nil && string(got) != magic {
		// The error must not quote the bytes that were read. A client of the import service can
		// name any file on the store's machine, and would learn its contents.
		r.err = fmt.Errorf("%w: the file doesn't begin with %q", ErrDamaged, magic)
	}
	return r
}

// Next returns the next pair, which the caller owns. It returns io.EOF at the end of a complete
// file. Other errors are ErrDamaged or come from the underlying reader.
func (r *Reader) Next() (p Pair, _ error) {
	if r.err == nil {
		p, r.err = r.next()
	}
	return p, r.err
}

// Summary describes the file once Next has returned io.EOF. Compare it with the Writer's to detect
// that the file was replaced.
func (r *Reader) Summary() Summary { return r.tally.summary() }

// next reads one record. keyField and valueField are the record's first two numbers: a length plus
// one, or 0 with a special meaning (see the top of this file).
func (r *Reader) next() (Pair, error) {
	keyField, err := r.number()
	if err != nil {
		return Pair{}, err
	}
	if keyField == 0 {
		return Pair{}, r.end()
	}
	var valueField, commitTS, expiresAt uint64
	for _, field := range []*uint64{&valueField, &commitTS, &expiresAt} {
		if *field, err = r.number(); err != nil {
			return Pair{}, err
		}
	}

	keySize := keyField - 1
	valueSize := max(valueField, 1) - 1 // 0 for a delete
	if keySize > maxPairBytes || valueSize > maxPairBytes-keySize {
		return Pair{}, r.damaged("a pair is too long")
	}
	size := keySize + valueSize
	b := make([]byte, size+crc32.Size)
	if err := r.read(b); err != nil {
		return Pair{}, err
	}
	p := Pair{
		Key:       b[:keySize:keySize],
		Value:     b[keySize:size:size],
		CommitTS:  commitTS,
		ExpiresAt: expiresAt,
		Deleted:   valueField == 0,
	}

	// The raw bytes of the numbers were not kept, so re-encode the record to check its CRC.
	r.record = appendRecord(r.record[:0], p)
	if crc32.Checksum(r.record, castagnoli) != binary.BigEndian.Uint32(b[size:]) {
		return Pair{}, r.damaged("a record has the wrong CRC")
	}
	if !r.tally.add(p) {
		return Pair{}, r.damaged("the keys are out of order")
	}
	return p, nil
}

// number reads an unsigned varint.
func (r *Reader) number() (uint64, error) {
	// In a complete file, Peek always finds enough bytes, because the 24-byte checksum follows the
	// last number.
	b, err := r.in.Peek(binary.MaxVarintLen64)
	if err != nil {
		return 0, r.cut(err)
	}
	n, size := binary.Uvarint(b)
	if size <= 0 {
		return 0, r.damaged("a number is too long")
	}
	_, _ = r.in.Discard(size)
	return n, nil
}

// end checks what follows the last record and returns io.EOF if it is valid.
func (r *Reader) end() error {
	var want Checksum
	if err := binary.Read(r.in, binary.BigEndian, &want); err != nil {
		return r.cut(err)
	}
	if want != r.tally.sum {
		return r.damaged("the checksum over all pairs is wrong")
	}
	if _, err := r.in.ReadByte(); err != nil {
		return err // io.EOF if the file ends here, as it should
	}
	return r.damaged("the file has trailing data")
}

func (r *Reader) read(b []byte) error {
	_, err := io.ReadFull(r.in, b)
	return r.cut(err)
}

// cut turns a premature end of file into ErrDamaged.
func (r *Reader) cut(err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return r.damaged("the file is truncated")
	}
	return err
}

func (r *Reader) damaged(how string) error {
	return fmt.Errorf("%w: after %d pairs, %s", ErrDamaged, r.tally.sum.Pairs, how)
}
