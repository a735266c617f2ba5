// Tests for edge cases in expressions. The tests in kv/tests/tidb check many more expressions
// against TiDB itself.

package expr

import (
	bin "encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/apd/v3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/coprocessor/table"
	"tinykv/proto/tipb"
)

// typeVarchar is MySQL's code for VARCHAR.
const typeVarchar = 15

// Some collation IDs, negated as TiDB sends them.
const (
	paddedCollation   = -46 // utf8mb4_bin, which ignores trailing spaces
	caselessCollation = -45 // utf8mb4_general_ci
	bytewiseCollation = -63 // binary
	unknownCollation  = -2048
)

// A value is a datum together with its column type.
type value struct {
	datum
	field *tipb.FieldType
}

var (
	signedType   = &tipb.FieldType{Tp: table.TypeLongLong}
	unsignedType = &tipb.FieldType{Tp: table.TypeLongLong, Flag: table.UnsignedFlag}
	none         = value{null, signedType}
)

func signed(i int64) value    { return value{table.NewInt(i), signedType} }
func unsigned(u uint64) value { return value{table.NewUint(u), unsignedType} }
func double(f float64) value  { return value{table.NewFloat(f), &tipb.FieldType{Tp: table.TypeDouble}} }
func str(s string) value      { return value{table.NewString([]byte(s)), &tipb.FieldType{Tp: typeVarchar}} }

// in2024 returns the given hour on the first day of a month in 2024. code is the type code.
func in2024(code int32, month, hour int) value {
	return value{table.Time{Year: 2024, Month: month, Day: 1, Hour: hour}.Datum(), &tipb.FieldType{Tp: code}}
}

// enum returns a value of ENUM('red', 'blue'), whose values are numbered from 1.
func enum(n uint64) value {
	return value{table.NewUint(n), &tipb.FieldType{Tp: table.TypeEnum, Elems: [][]byte{[]byte("red"), []byte("blue")}}}
}

// decimal parses s. It encodes and decodes the number so that the datum looks like one read from a
// row.
func decimal(s string) value {
	d, _, _ := apd.NewFromString(s)
	decoded, _, _ := table.Decode(table.NewDecimal(d).Append(nil))
	return value{decoded, &tipb.FieldType{Tp: table.TypeDecimal}}
}

// apply adds one argument per element of args to the function or aggregate in node: argument i
// reads column i. It returns node and a row that holds args in those columns.
func apply(node *tipb.Expr, args []value) (*tipb.Expr, table.Row) {
	var row table.Row
	for i, arg := range args {
		row = append(row, arg.datum)
		position := bin.BigEndian.AppendUint64(nil, uint64(i)|1<<63) // encoded with the sign bit flipped
		node.Children = append(node.Children,
			&tipb.Expr{Tp: tipb.ExprType_ColumnRef, Val: position, FieldType: arg.field})
	}
	return node, row
}

// evaluate calls the signature with the given number on args. result is the result type and may be
// nil.
func evaluate(env *Env, number int32, result *tipb.FieldType, args ...value) (datum, error) {
	node, row := apply(&tipb.Expr{Tp: tipb.ExprType_ScalarFunc, Sig: number, FieldType: result}, args)
	e, err := env.Compile(node, len(row))
	if err != nil {
		return null, err
	}
	return e.Eval(row)
}

// numberOf returns the number of the named signature.
func numberOf(name string) int32 {
	at := slices.IndexFunc(signatures, func(s signature) bool { return s.name == name })
	return signatures[at].number
}

// outcome formats a result and its warnings, or an error, as text.
func outcome(env *Env, d datum, err error) string {
	if failure, ok := errors.AsType[*Error](err); ok {
		return fmt.Sprint("error ", failure.Code)
	}
	if err != nil {
		return err.Error()
	}
	result := "NULL"
	if d.Kind != table.Null {
		result = text(d)
	}
	for _, w := range env.Warnings {
		result += fmt.Sprint(", warning ", w.Code)
	}
	return result
}

// The results use MySQL's codes: 1292 is a truncated value, 1365 is division by zero, and 1690 is
// an out-of-range value.
func TestFunctionsAtTheirEdges(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	padded := &tipb.FieldType{Collate: paddedCollation}
	bytewise := &tipb.FieldType{Collate: bytewiseCollation}
	nines := strings.Repeat("9", 45) // five words; its square needs ten, one more than a decimal holds
	for _, test := range []struct {
		name   string          // the signature
		result *tipb.FieldType // the result type, or nil if it doesn't matter
		args   []value
		want   string
	}{
		{"LTInt", nil, []value{signed(-1), unsigned(math.MaxUint64)}, "1"},
		{"GTInt", nil, []value{unsigned(1 << 63), signed(1)}, "1"},
		{"EQInt", nil, []value{none, none}, "NULL"},
		{"NullEQInt", nil, []value{none, none}, "1"},
		{"NullEQInt", nil, []value{none, signed(0)}, "0"},
		{"EQDecimal", nil, []value{decimal("1.0"), decimal("1.000")}, "1"},
		{"EQString", padded, []value{str("a "), str("a")}, "1"},
		{"EQString", bytewise, []value{str("a "), str("a")}, "0"},
		{"EQString", padded, []value{enum(2), str("blue")}, "1"},
		{"EQString", padded, []value{enum(0), str("")}, "1"},
		// A TIMESTAMP is in UTC. Berlin is one hour ahead in January and two in July.
		{"EQTime", nil, []value{in2024(table.TypeTimestamp, 1, 10), in2024(table.TypeDatetime, 1, 11)}, "1"},
		{"EQTime", nil, []value{in2024(table.TypeTimestamp, 7, 10), in2024(table.TypeDatetime, 7, 12)}, "1"},
		{"InInt", nil, []value{signed(1), none, signed(1)}, "1"},
		{"InInt", nil, []value{signed(1), none, signed(2)}, "NULL"},
		{"InInt", nil, []value{signed(-1), unsigned(math.MaxUint64)}, "0"},
		{"LikeSig", padded, []value{str("é"), str("_"), signed('\\')}, "1"},
		{"LikeSig", bytewise, []value{str("é"), str("_"), signed('\\')}, "0"},
		{"LikeSig", padded, []value{str("a "), str("a"), signed('\\')}, "0"},
		{"LogicalAnd", nil, []value{none, signed(0)}, "0"},
		{"LogicalAnd", nil, []value{none, signed(2)}, "NULL"},
		{"LogicalOr", nil, []value{none, signed(2)}, "1"},
		{"LogicalXor", nil, []value{signed(1), signed(2)}, "0"},
		{"UnaryNot", nil, []value{none}, "NULL"},
		{"IsFalse", nil, []value{none}, "0"},
		{"IsTrue", nil, []value{str("0.5x")}, "1, warning 1292"},
		{"PlusInt", nil, []value{signed(math.MaxInt64), signed(1)}, "error 1690"},
		{"PlusInt", unsignedType, []value{unsigned(math.MaxUint64), signed(-1)}, "18446744073709551614"},
		{"MinusInt", unsignedType, []value{unsigned(0), signed(1)}, "error 1690"},
		{"MinusInt", signedType, []value{unsigned(0), signed(1)}, "-1"},
		{"MultiplyInt", nil, []value{signed(math.MinInt64), signed(-1)}, "error 1690"},
		{"IntDivideInt", unsignedType, []value{signed(-1), unsigned(2)}, "0"},
		{"IntDivideInt", nil, []value{signed(1), signed(0)}, "NULL, warning 1365"},
		{"ModIntSignedUnsigned", nil, []value{signed(-7), unsigned(4)}, "-3"},
		{"UnaryMinusInt", nil, []value{unsigned(1 << 63)}, "-9223372036854775808"},
		{"UnaryMinusInt", nil, []value{signed(math.MinInt64)}, "error 1690"},
		{"MultiplyReal", nil, []value{double(1e200), double(1e200)}, "error 1690"},
		{"DivideReal", nil, []value{double(1), double(0)}, "NULL, warning 1365"},
		{"MinusDecimal", nil, []value{decimal("1"), decimal("0.05")}, "0.95"},
		{"MultiplyDecimal", nil, []value{decimal("1.50"), decimal("-0.10")}, "-0.1500"},
		{"MultiplyDecimal", nil, []value{decimal(nines), decimal(nines)}, "error 1690"},
		{"ModDecimal", nil, []value{decimal("-7.5"), decimal("2")}, "-1.5"},
		{"ModDecimal", nil, []value{decimal("1"), decimal("0")}, "NULL, warning 1365"},
		{"CastStringAsReal", nil, []value{str(" 1e2x ")}, "100, warning 1292"},
		{"CastStringAsReal", nil, []value{str("1e999")}, "1.7976931348623157e+308, warning 1292"},
		{"CastStringAsReal", nil, []value{str("")}, "0"},
		{"CastIntAsDecimal", &tipb.FieldType{Flen: 4, Decimal: 2}, []value{signed(-12)}, "-12.00"},
		{"CastIntAsDecimal", &tipb.FieldType{Flen: 4, Decimal: 2}, []value{signed(-123)}, "-99.99, warning 1690"},
	} {
		env := &Env{Flags: truncationIsWarning | divisionIsWarning, Zone: berlin}
		d, err := evaluate(env, numberOf(test.name), test.result, test.args...)
		assert.Equal(t, test.want, outcome(env, d, err), "%s %v", test.name, test.args)

		// A write in strict mode has no flags set, so it fails where a query only warns.
		if _, code, warns := strings.Cut(test.want, ", warning "); warns {
			strict := &Env{Zone: berlin}
			d, err := evaluate(strict, numberOf(test.name), test.result, test.args...)
			assert.Equal(t, "error "+code, outcome(strict, d, err), "%s %v in strict mode", test.name, test.args)
		}
	}
}

func TestFlagsOfTheStatementChooseErrorWarningOrSilence(t *testing.T) {
	for flags, want := range map[uint64]string{
		0:                   "error 1292",
		truncationIsWarning: "1, warning 1292",
		ignoreTruncation:    "1",
	} {
		env := &Env{Flags: flags}
		d, err := evaluate(env, numberOf("CastStringAsReal"), nil, str("1x"))
		assert.Equal(t, want, outcome(env, d, err), "flags %d", flags)
	}
	d, err := evaluate(&Env{}, numberOf("DivideReal"), nil, double(1), double(0))
	assert.Equal(t, "error 1365", outcome(&Env{}, d, err))
}

func TestOnlyAFalseConditionSparesTheLaterOnes(t *testing.T) {
	// The second condition produces a warning if it is evaluated.
	for _, test := range []struct {
		first    value
		warnings int
	}{
		{first: signed(0), warnings: 0},
		{first: none, warnings: 1},
	} {
		env := &Env{Flags: truncationIsWarning}
		node, row := apply(&tipb.Expr{}, []value{test.first, str("1x")})
		conditions, err := env.CompileAll(node.Children, len(row))
		require.NoError(t, err)
		holds, err := AllHold(conditions, row)
		require.NoError(t, err)
		assert.False(t, holds)
		assert.Len(t, env.Warnings, test.warnings)
	}
}

// The test builds a random LIKE pattern and the equivalent regular expression, token by token. Both
// must match the same random strings.
func TestLikeAgreesWithARegularExpression(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	like := &call{Expr: Expr{env: &Env{}}}
	tokens := []struct{ like, regexp string }{
		{"a", "a"}, {"é", "é"}, {"%", ".*"}, {"_", "."}, {`\%`, "%"}, {`\\`, `\\`}, {`\a`, "a"},
	}
	characters := []string{"a", "a", "é", "%", `\`}
	for range 1000 {
		var pattern, model string
		for range random.IntN(6) {
			token := tokens[random.IntN(len(tokens))]
			pattern += token.like
			model += token.regexp
		}
		want := regexp.MustCompile("^" + model + "$")
		for range 20 {
			s := ""
			for range random.IntN(6) {
				s += characters[random.IntN(len(characters))]
			}
			require.Equal(t, want.MatchString(s), like.match([]byte(s), []byte(pattern), '\\'),
				"%q LIKE %q", s, pattern)
		}
	}
}

func TestWhatWeRefuseIsNamedAndInTheBlacklist(t *testing.T) {
	caseless := &tipb.FieldType{Collate: caselessCollation}
	blacklist := Blacklist()

	// A signature is rejected if and only if it is on the blacklist.
	for _, s := range signatures {
		args := slices.Repeat([]value{none}, max(s.arity, 1))
		_, err := evaluate(&Env{}, s.number, caseless, args...)
		listed := slices.Contains(blacklist, s.function+"."+strings.ToLower(s.name))
		assert.Equal(t, listed, errors.Is(err, ErrUnsupported), "%s: %v", s.name, err)
		if listed {
			assert.ErrorContains(t, err, s.name)
		}
	}

	// A function that is left to TiDB is rejected by name.
	for name, ranges := range leftToTiDB {
		firstNumber := ranges[0][0]
		_, err := evaluate(&Env{}, firstNumber, nil, none)
		assert.ErrorContains(t, err, " "+name)
		assert.Contains(t, blacklist, name)
	}

	_, err := evaluate(&Env{}, numberOf("EQString"), &tipb.FieldType{Collate: unknownCollation}, none, none)
	assert.ErrorContains(t, err, "collation with id 2048")
}

func TestStringsCompareInTheCollationOfTheFunction(t *testing.T) {
	const (
		bin          = paddedCollation
		general      = caselessCollation
		unicode      = -224 // utf8mb4_unicode_ci
		caseless0900 = -255 // utf8mb4_0900_ai_ci
		gbkBin       = -87
		gbkChinese   = -28
	)
	for _, c := range []struct {
		function  string
		collation int32
		a, b      string
		want      bool
	}{
		{"EQString", bin, "a", "A", false},
		{"EQString", general, "é ", "E", true},
		{"EQString", general, "ß", "s", true},
		{"EQString", general, "😀", "😁", true},
		{"EQString", unicode, "ß", "SS ", true},
		{"EQString", unicode, "a\x00b", "ab", true},
		{"EQString", caseless0900, "a ", "a", false},
		{"LTString", caseless0900, "😀", "😁", true},
		{"LTString", gbkBin, "啊", "一", true},
		{"LTString", gbkChinese, "a", "B", true},
		{"InString", general, "a", "A", true},
		{"LikeSig", general, "Été", "e_E%", true},
		{"LikeSig", unicode, "ß", "ss", false},
		{"LikeSig", unicode, "😀", "😁", false},
		{"LikeSig", gbkBin, "a", "A", false},
	} {
		args := []value{str(c.a), str(c.b)}
		if c.function == "LikeSig" {
			args = append(args, signed('\\'))
		}
		got, err := evaluate(&Env{}, numberOf(c.function), &tipb.FieldType{Collate: c.collation}, args...)
		require.NoError(t, err)
		assert.Equal(t, boolean(c.want), got, "%+v", c)
	}
}

// The IN list contains KEY0, KEY2, KEY4 and so on, in random order. The test looks up keys across
// that range, using a case-insensitive collation. The list has only even numbers, so it contains
// key number 199*i if and only if i is even.
func TestWorkOfInDoesNotGrowWithItsConstants(t *testing.T) {
	const constants = 10_000
	node, _ := apply(&tipb.Expr{Tp: tipb.ExprType_ScalarFunc, Sig: numberOf("InString")}, []value{str("")})
	node.FieldType = &tipb.FieldType{Collate: caselessCollation}
	for _, i := range rand.New(rand.NewPCG(1, 0)).Perm(constants) {
		node.Children = append(node.Children, &tipb.Expr{Tp: tipb.ExprType_String, Val: fmt.Append(nil, "KEY", 2*i)})
	}
	env := &Env{}
	e, err := env.Compile(node, 1)
	require.NoError(t, err)
	for i := range 100 {
		env.Work = 0
		got, err := e.Eval(table.Row{table.NewString(fmt.Append(nil, "key", 199*i))})
		require.NoError(t, err)
		assert.Equal(t, boolean(i%2 == 0), got, i)
		assert.Less(t, env.Work, 10)
	}
}

// aggregateOf returns the partial result of an aggregate function.
func aggregateOf(t *testing.T, node *tipb.Expr, rows ...table.Row) datum {
	a, err := (&Env{Flags: truncationIsWarning}).CompileAggregate(node, len(rows[0]))
	require.NoError(t, err)
	var p Partial
	for _, row := range rows {
		d, err := a.Argument(row)
		require.NoError(t, err)
		_, err = a.Add(&p, d)
		require.NoError(t, err)
	}
	return a.AppendResult(nil, p)[0]
}

func TestCountOfSeveralArgumentsCountsRowsWithoutNull(t *testing.T) {
	node, full := apply(&tipb.Expr{Tp: tipb.ExprType_Count}, []value{signed(1), signed(0)})
	got := aggregateOf(t, node, full, table.Row{full[0], null}, table.Row{null, full[1]}, full)
	assert.Equal(t, table.NewInt(2), got)
}

func TestBinaryLiteralIsSummedAsANumber(t *testing.T) {
	// The sum is over two rows. If the Decimal field is 0, the constant is the literal 0x41, which
	// is 65. If it is -1, the constant is the string _binary 'A', which counts as 0.
	for decimals, want := range map[int32]float64{0: 130, -1: 0} {
		field := &tipb.FieldType{Tp: table.TypeVarString, Collate: int32(table.Bytewise), Decimal: decimals}
		node := &tipb.Expr{Tp: tipb.ExprType_Sum, Children: []*tipb.Expr{
			{Tp: tipb.ExprType_String, Val: []byte{0x41}, FieldType: field},
		}}
		assert.Equal(t, table.NewFloat(want), aggregateOf(t, node, nil, nil)) // two rows with no columns
	}
}

func TestBlankStringIsSummedAsZero(t *testing.T) {
	for _, blank := range []string{"", " "} {
		node, row := apply(&tipb.Expr{Tp: tipb.ExprType_Sum}, []value{str(blank)})
		strict := &Env{} // truncation is an error, as in an INSERT
		a, err := strict.CompileAggregate(node, len(row))
		require.NoError(t, err)
		got, err := a.Argument(row)
		require.NoError(t, err, "%q", blank)
		assert.Equal(t, table.NewFloat(0), got, "%q", blank)
	}
}

// A plan may pass arguments of any type to any function, and the values in a row need not match
// their declared types. The test therefore calls each function and aggregate with random extreme
// values.
func TestNoArgumentsMakeAFunctionPanic(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	values := []value{
		none,
		signed(0),
		signed(math.MinInt64),
		unsigned(math.MaxUint64),
		double(math.NaN()),
		double(1e308),
		str(""),
		str("%\xff\\"),
		enum(9),
		decimal("0"),
		decimal(strings.Repeat("9", 81)), // a decimal has at most 81 digits
		decimal("0." + strings.Repeat("1", 81)),
		decimal("-1." + strings.Repeat("1", 40)),
		in2024(table.TypeTimestamp, 0, 31), // month 0, hour 31
		{table.NewUint(3), &tipb.FieldType{Tp: table.TypeBit, Flen: math.MinInt32}},
		{datum{Kind: table.JSON, Bytes: []byte{4, 0}}, &tipb.FieldType{Tp: table.TypeJSON}}, // JSON null
		{datum{Kind: table.Vector, Bytes: make([]byte, 4)}, &tipb.FieldType{Tp: table.TypeVector}},
	}
	// pick returns a random value, sometimes with another value's type.
	pick := func() value {
		v := values[random.IntN(len(values))]
		if random.IntN(8) == 0 {
			v.field = values[random.IntN(len(values))].field
		}
		return v
	}
	env := &Env{Flags: ignoreTruncation, Zone: time.FixedZone("", 3600)}

	// Scalar functions. If a call succeeds, its result must be a valid datum.
	for _, s := range signatures {
		for range 200 {
			args := []value{pick(), pick(), pick()}
			args = args[:max(s.arity, 1)]
			result := &tipb.FieldType{
				Flen:    random.Int32N(70) - 1,
				Decimal: random.Int32N(70) - 1,
				Flag:    pick().field.Flag,
			}
			if d, err := evaluate(env, s.number, result, args...); err == nil {
				_, _, err := table.Decode(d.Append(nil))
				require.NoError(t, err, "the result of %s %v", s.name, args)
			} else if s.build == nil { // not implemented, so every call fails the same way
				break
			}
		}
	}

	// Aggregate functions, over groups of three rows.
	for kind := tipb.ExprType_Count; kind <= tipb.ExprType_First; kind++ {
		for range 500 {
			node, _ := apply(&tipb.Expr{Tp: kind, FieldType: pick().field}, []value{pick()})
			a, err := env.CompileAggregate(node, 1)
			require.NoError(t, err)
			var p Partial
			for range 3 { // an error is allowed and ends the group
				d, err := a.Argument(table.Row{pick().datum})
				if err != nil {
					break
				}
				if _, err := a.Add(&p, d); err != nil {
					break
				}
			}
		}
	}
}
