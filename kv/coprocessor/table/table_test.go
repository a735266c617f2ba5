// Tests that check the formats using handwritten hexadecimal bytes and arbitrary bytes. The
// comments at the top of datum.go, row.go and index.go explain the bytes. The tests in
// kv/tests/tidb read data written by a real TiDB.

package table

import (
	"encoding/hex"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/apd/v3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	require.NoError(t, err)
	return b
}

func str(s string) Datum { return NewString([]byte(s)) }

const (
	rowOf7   = "74 8000000000000007 5f72"                  // the rows of table 7
	indexOf7 = "74 8000000000000007 5f69 8000000000000001" // its first index
	keyAB    = "01 6162000000000000 f9"                    // the string "ab" in a key
)

// typeVarchar is MySQL's code for VARCHAR.
const typeVarchar = 15

var (
	bigint   = Type{Code: TypeLongLong}
	unsigned = Type{Code: TypeLongLong, Unsigned: true}
	varchar  = Type{Code: typeVarchar, Collation: utf8mb4Bin}
	caseless = Type{Code: typeVarchar, Collation: utf8mb4General}
)

// datums maps encodings to the datums they represent.
var datums = map[string]Datum{
	"00":                   {},
	keyAB:                  str("ab"),
	"02 04 6162":           str("ab"),
	"03 7fffffffffffffff":  NewInt(-1),
	"08 01":                NewInt(-1),
	"04 ffffffffffffffff":  NewUint(math.MaxUint64),
	"09 8001":              NewUint(128),
	"05 bff8000000000000":  NewFloat(1.5),
	"05 4007ffffffffffff":  NewFloat(-1.5),
	"07 8000000000000002":  NewInt(2),
	"0a 0c 01 78":          {Kind: JSON, Bytes: []byte("\x0c\x01x")},
	"14 01000000 0000803f": {Kind: Vector, Bytes: []byte{1, 0, 0, 0, 0, 0, 0x80, 0x3f}},
}

func TestDatumsDecodeAndEncode(t *testing.T) {
	for encoded, want := range datums {
		for _, b := range [][]byte{unhex(t, encoded), want.Append(nil)} {
			const nextByte = 42 // follows the datum, so Decode must not consume it
			got, rest, err := Decode(append(b, nextByte))
			require.NoError(t, err, "%x", b)
			assert.Equal(t, want, got, "%x", b)
			assert.Equal(t, []byte{nextByte}, rest, "%x", b)
			_, _, err = Decode(b[:len(b)-1])
			assert.ErrorIs(t, err, ErrMalformed, "%x without its last byte", b)
		}
	}
}

// The bytes come from the example in the comment on MySQL's decimal2bin.
func TestDecimalsHaveTheFormatOfMySQL(t *testing.T) {
	for text, encoded := range map[string]string{
		"1234567890.1234":  "06 0e04 810dfb38d204d2",
		"-1234567890.1234": "06 0e04 7ef204c72dfb2d",
	} {
		d, _, err := Decode(unhex(t, encoded))
		require.NoError(t, err)
		assert.Equal(t, text, d.Decimal.Text('f'))
		assert.Equal(t, unhex(t, encoded), NewDecimal(d.Decimal).Append(nil))
	}
}

func TestDecimalsOfAllSizesSurviveEncoding(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for digits := 1; digits <= 72; digits++ { // up to eight words, and up to four after the decimal point
		for scale := range 37 {
			const someDigits = "0019" // many zeros, so that leading and trailing zeros occur
			var text []byte
			if random.IntN(2) == 1 {
				text = append(text, '-')
			}
			for range digits {
				text = append(text, someDigits[random.IntN(len(someDigits))])
			}
			want, _, err := apd.NewFromString(string(text))
			require.NoError(t, err)
			want.Exponent = int32(-scale)
			got, rest, err := Decode(NewDecimal(want).Append(nil))
			require.NoError(t, err, want)
			require.Empty(t, rest, want)
			require.Zero(t, want.Cmp(got.Decimal), "want %v, got %v", want, got.Decimal)
			require.Equal(t, want.Exponent, got.Decimal.Exponent, want)
		}
	}
}

func TestTimestampsMoveToAZone(t *testing.T) {
	ninetyMinutesAhead := time.FixedZone("", 90*60)
	utc := Time{Year: 2023, Month: 12, Day: 31, Hour: 23, Minute: 30, Second: 59, Microsecond: 999999}
	local := Time{Year: 2024, Month: 1, Day: 1, Hour: 1, Minute: 0, Second: 59, Microsecond: 999999}
	assert.Equal(t, utc, utc.Datum().Time())
	assert.Equal(t, local, utc.In(ninetyMinutesAhead))
	assert.Equal(t, Time{}, Time{}.In(ninetyMinutesAhead), "the zero time")
}

var rowColumns = []Column{
	{ID: 1, Type: unsigned, Handle: true},
	{ID: 2, Type: bigint},
	{ID: 3, Type: varchar},
	{ID: 4, Type: bigint, Default: NewInt(9)},
	{ID: 5, Type: bigint, Default: NewInt(9)},
	{ID: PartitionColumn, Type: bigint},
}

// rowValues holds the same row in several formats: -2, "ab" and NULL in columns 2, 3 and 4.
var rowValues = map[string]string{
	"format 1": "0804 0803  0806 02046162  0808 00",
	"format 2": "80 00 0200 0100  02 03 04  0100 0300  fe 6162",
	"large":    "80 01 0200 0100  02000000 03000000 04000000  01000000 03000000  fe 6162",
	"checksum": "80 02 0200 0100  02 03 04  0100 0300  fe 6162  01 12345678",
}

// Column 1 is the handle in the key: -1, which is the largest value for an unsigned column. Column
// 4 is stored as NULL, so only column 5 gets its default. The partition is the table ID, 7.
func TestRowsTakeColumnsFromValueKeyAndDefault(t *testing.T) {
	for name, value := range rowValues {
		decoder := RowDecoder{Columns: rowColumns}
		row, err := decoder.Decode(unhex(t, rowOf7+"7fffffffffffffff"), unhex(t, value))
		require.NoError(t, err, name)
		assert.Equal(t, Row{NewUint(math.MaxUint64), NewInt(-2), str("ab"), {}, NewInt(9), NewInt(7)}, row, name)
	}
}

// The common handle in the key is ("ab", 5). The row's value has "ab " for column 2, including the
// trailing space that the key omits.
func TestRowsPreferTheirValueToACommonHandle(t *testing.T) {
	decoder := RowDecoder{Columns: []Column{{ID: 1, Type: bigint}, {ID: 2, Type: varchar}}, PrimaryKey: []int64{2, 1}}
	row, err := decoder.Decode(unhex(t, rowOf7+keyAB+"03 8000000000000005"), unhex(t, "80 00 0100 0000 02 0300 616220"))
	require.NoError(t, err)
	assert.Equal(t, Row{NewInt(5), str("ab ")}, row)
}

// indexEntries holds entries from an index on one string column. They all point to handle 5.
var indexEntries = map[string]struct {
	column     Type   // the type of the indexed column
	key, value string // key follows indexOf7
	want       string // the expected value of the indexed column
	partition  int64  // the expected partition
}{
	"not unique":            {varchar, keyAB + "03 8000000000000005", "30", "ab", 7},
	"unique":                {varchar, keyAB, "0000000000000005", "ab", 7},
	"restored":              {caseless, keyAB, "08 80 00 0100 0000 02 0200 4142 0000000000000005", "AB", 7},
	"global":                {varchar, keyAB, "08 7e 8000000000000009 0000000000000005", "ab", 9},
	"common handle":         {varchar, keyAB + "03 8000000000000005", "00 7d01", "ab", 7},
	"common handle, unique": {varchar, keyAB, "00 7d01 7f 0009 038000000000000005", "ab", 7},
	"common handle, spaces": {varchar, keyAB + "03 8000000000000005", "00 7d01 80 00 0100 0000 02 0100 02", "ab  ", 7},
	"common handle, weights": {caseless, keyAB + "03 8000000000000005",
		"00 7d01 80 00 0100 0000 02 0200 4142", "AB", 7},
}

// indexColumns returns an indexed column of the given type, the handle, and the partition.
func indexColumns(first Type) []Column {
	return []Column{{ID: 2, Type: first}, {ID: 1, Type: bigint}, {ID: PartitionColumn, Type: bigint}}
}

func TestIndexEntriesGiveColumnsHandleAndPartition(t *testing.T) {
	for name, e := range indexEntries {
		decoder := IndexDecoder{Columns: indexColumns(e.column)}
		row, err := decoder.Decode(unhex(t, indexOf7+e.key), unhex(t, e.value))
		require.NoError(t, err, name)
		assert.Equal(t, Row{str(e.want), NewInt(5), NewInt(e.partition)}, row, name)
	}
}

// FuzzDecoders decodes arbitrary keys and values, with an arbitrary type code for the first column.
// A decoder must return either ErrMalformed or one datum per column, each of which survives
// re-encoding.
func FuzzDecoders(f *testing.F) {
	for _, value := range rowValues {
		f.Add(unhex(f, rowOf7+"8000000000000001"), unhex(f, value), byte(TypeDecimal))
	}
	for _, e := range indexEntries {
		f.Add(unhex(f, indexOf7+e.key), unhex(f, e.value), byte(typeVarchar))
	}
	for encoded := range datums {
		f.Add(unhex(f, rowOf7+encoded), unhex(f, "0804"+encoded), byte(TypeJSON))
	}
	f.Add(unhex(f, rowOf7+"00"), unhex(f, "80 00 0100 0000 02 0900 0e04810dfb38d204d2"), byte(TypeDecimal))
	f.Fuzz(func(t *testing.T, key, value []byte, code byte) {
		columns := indexColumns(Type{Code: int32(code), Collation: utf8mb4Bin})
		for _, decode := range []func(key, value []byte) (Row, error){
			(&RowDecoder{Columns: columns, PrimaryKey: []int64{1}}).Decode, (&RowDecoder{Columns: columns}).Decode,
			(&IndexDecoder{Columns: columns}).Decode,
		} {
			row, err := decode(key, value)
			if err != nil {
				require.ErrorIs(t, err, ErrMalformed)
				continue
			}
			require.Len(t, row, len(columns))
			for _, d := range row {
				if d.Kind == JSON {
					d.JSONScalar() // must not panic
				}
				again, rest, err := Decode(d.Append(nil))
				require.NoError(t, err)
				require.Empty(t, rest)
				require.Equal(t, d.Append(nil), again.Append(nil))
			}
		}
	})
}
