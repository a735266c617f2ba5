// Type conversions. TiDB puts most of them in the plan as casts, but leaves these to the store:
//   - An ENUM or BIT acts as a number or a string, whichever the function needs.
//   - A TIMESTAMP is compared in the session's time zone.
//   - A value of any type can be a condition or the argument to SUM.

package expr

import (
	"bytes"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/cockroachdb/apd/v3"

	"tinykv/kv/coprocessor/table"
)

// A class is the group of types that a function's arguments are converted to before the call.
type class uint8

const (
	anything class = iota
	integers       // table.Int or table.Uint
	reals
	decimals
	texts
	times // DATE, DATETIME and TIMESTAMP, in the session's zone
)

// as returns an expression that converts each value of e to class c. NULL stays NULL.
func (e Expr) as(c class) Expr {
	if c == anything {
		return e
	}
	return e.then(func(d datum) (datum, error) { return e.convert(d, c) })
}

// sortKeys returns an expression that replaces each string from e with its sort key in collation.
func (e Expr) sortKeys(collation table.Collation) Expr {
	return e.then(func(d datum) (datum, error) { return table.NewString(collation.SortKey(d.Bytes)), nil })
}

// then returns e with f applied to its non-NULL values. For a constant, f runs only once.
func (e Expr) then(f func(datum) (datum, error)) Expr {
	result := e

	// The most recent result. For a constant, it is computed on the first row and reused for the
	// rest.
	var d datum
	var err error
	var known bool
	result.Eval = func(row table.Row) (datum, error) {
		e.env.Work++
		if !known {
			d, err = e.Eval(row)
			if err == nil && d.Kind != table.Null {
				d, err = f(d)
			}
			known = e.constant
		}
		return d, err
	}
	return result
}

// convert converts d, a non-NULL value of e, to class c.
func (e *Expr) convert(d datum, c class) (datum, error) {
	isInteger := d.Kind == table.Int || d.Kind == table.Uint
	switch {
	case c == decimals && d.Kind == table.Decimal, c == texts && d.Kind == table.String:
		return d, nil
	case d.Kind == table.String && e.isBinaryLiteral(): // treat the literal as an unsigned integer
		number, err := e.env.literalNumber(d.Bytes)
		if err != nil {
			return null, err
		}
		unsigned := Expr{env: e.env, typ: table.Type{Code: table.TypeLongLong, Unsigned: true}}
		return unsigned.convert(number, c)
	case c == integers && isInteger:
		d.Kind = table.Int
		if e.typ.Unsigned { // the type decides, not the encoding
			d.Kind = table.Uint
		}
		return d, nil
	case e.lacksZone() && d.Bits != 0: // the zero time is the same in all zones
		return null, errUnknownZone
	case c == times && d.Kind == table.Uint:
		return e.local(d), nil
	case c == reals:
		f, err := e.toFloat(d)
		return table.NewFloat(f), err
	case c == decimals && isInteger:
		value := new(apd.Decimal)
		setInteger(&value.Coeff, d)
		value.Negative = value.Coeff.Sign() < 0 // apd stores the sign separately from the coefficient
		value.Coeff.Abs(&value.Coeff)
		return table.NewDecimal(value), nil
	case c == texts && isInteger && e.typ.Code == table.TypeEnum:
		names := e.field.GetElems() // ENUM values are numbered from 1
		if d.Bits >= 1 && d.Bits <= uint64(len(names)) {
			return table.NewString(names[d.Bits-1]), nil
		}
		return table.NewString(nil), nil // 0 represents an invalid value
	case c == texts && isInteger && e.typ.Code == table.TypeBit:
		// As a string, a BIT(n) is its n bits as big-endian bytes. Flen is n.
		bits := max(0, min(e.field.GetFlen(), 64))
		size := (bits + 7) / 8
		var b []byte
		for shift := 8 * (size - 1); shift >= 0; shift -= 8 {
			b = append(b, byte(d.Bits>>shift))
		}
		return table.NewString(b), nil
	}
	return null, fmt.Errorf("%w: a value of type %d was passed to a function that expects another type",
		ErrInvalid, e.typ.Code)
}

// isBinaryLiteral reports whether e is a literal like 0x41 or b'101': a string that is also a
// number. TiDB sends these as string constants in the binary collation. Only the type's Decimal
// field distinguishes them: it is 0 for a binary literal and -1 for other strings.
func (e *Expr) isBinaryLiteral() bool {
	isStringConstant := e.constant && e.typ.Code == table.TypeVarString
	// TiDB may send a collation number with either sign.
	isBinary := e.typ.Collation == table.Bytewise || e.typ.Collation == -table.Bytewise
	return isStringConstant && isBinary && e.field.GetDecimal() == 0
}

// literalNumber interprets the bytes of a binary literal as a big-endian unsigned integer. If the
// number needs more than 8 bytes, it returns the largest uint64 and reports a truncation.
func (env *Env) literalNumber(b []byte) (datum, error) {
	b = bytes.TrimLeft(b, "\x00")
	if len(b) > 8 {
		message := fmt.Sprintf("Truncated incorrect BINARY value: '0x%.64x'", b)
		return table.NewUint(math.MaxUint64), env.truncated(&Error{codeTruncatedValue, message})
	}
	return table.NewUint(bigEndian(b)), nil
}

// lacksZone reports whether e is a TIMESTAMP whose local time is unknown.
func (e *Expr) lacksZone() bool { return e.typ.Code == table.TypeTimestamp && e.env.Zone == nil }

// local converts d, a value of e, from UTC to the session's zone if e is a TIMESTAMP. It returns
// other values unchanged. If e lacks a zone, d must be NULL or the zero time.
func (e *Expr) local(d datum) datum {
	if e.typ.Code == table.TypeTimestamp && d.Kind == table.Uint && e.env.Zone != time.UTC {
		return d.Time().In(e.env.Zone).Datum()
	}
	return d
}

// setInteger sets z to the signed or unsigned integer d and returns z.
func setInteger(z *apd.BigInt, d datum) *apd.BigInt {
	if d.Kind == table.Uint {
		return z.SetUint64(d.Bits)
	}
	return z.SetInt64(d.Int())
}

// toFloat converts a value of e to a number. The date 2024-02-29 becomes 20240229, and the time
// 12:30:00 becomes 123000.
func (e *Expr) toFloat(d datum) (float64, error) {
	code := e.typ.Code
	switch {
	case d.Kind == table.Float:
		return d.Float(), nil
	case d.Kind == table.Decimal:
		return d.Decimal.Float64()
	case d.Kind == table.String:
		return e.env.castFloat(d.Bytes)
	case d.Kind == table.JSON:
		scalar, _ := d.JSONScalar()
		if scalar.Kind == table.String {
			return e.env.parseFloat(scalar.Bytes) // TiDB doesn't accept an empty string in JSON
		}
		if scalar.Kind != table.Null {
			untyped := &Expr{env: e.env} // the scalar doesn't have e's type
			return untyped.toFloat(scalar)
		}
		return 0, e.env.truncated(&Error{
			codeTruncatedValue,
			"Truncated incorrect FLOAT value: JSON that is not a number",
		})
	case d.Kind == table.Vector:
		return 0, fmt.Errorf("%w vectors as numbers", ErrUnsupported)
	case code == table.TypeDate:
		t := d.Time()
		return float64(t.Year*1e4 + t.Month*100 + t.Day), nil
	case code == table.TypeDatetime, code == table.TypeTimestamp:
		t := e.local(d).Time()
		digits := fmt.Sprintf("%d%02d%02d%02d%02d%02d.%06d",
			t.Year, t.Month, t.Day, t.Hour, t.Minute, t.Second, t.Microsecond)
		return strconv.ParseFloat(digits, 64)
	case code == table.TypeDuration:
		t := time.Duration(d.Int()).Abs()
		digits := fmt.Sprintf("%d%02d%02d.%09d", t/time.Hour, t/time.Minute%60, t/time.Second%60, t%time.Second)
		f, err := strconv.ParseFloat(digits, 64)
		return math.Copysign(f, float64(d.Int())), err
	case d.Kind == table.Uint:
		return float64(d.Bits), nil
	}
	return float64(d.Int()), nil
}

// numericPrefix matches the number at the start of a string, such as "-1.5e3" in "-1.5e3 apples" or
// ".5" in ".5x".
var numericPrefix = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?`)

// parseFloat returns the number at the start of a string, or 0 if there is none. It reports a
// truncation unless the whole string is a number that fits in a float.
func (env *Env) parseFloat(s []byte) (float64, error) {
	s = bytes.TrimSpace(s)
	prefix := numericPrefix.Find(s)
	if len(prefix) < len(s) && s[len(prefix)] == 0 {
		s = prefix // a zero byte terminates the string
	}
	f, err := strconv.ParseFloat(string(prefix), 64)
	if err == nil && len(prefix) == len(s) {
		return f, nil
	}
	f = max(-math.MaxFloat64, min(f, math.MaxFloat64)) // f is infinite after an overflow
	return f, env.truncated(&Error{codeTruncatedValue, fmt.Sprintf("Truncated incorrect DOUBLE value: '%.128s'", s)})
}

// castFloat is like parseFloat but accepts a blank string as 0. TiDB does the same in casts, and it
// casts the arguments to SUM and AVG.
func (env *Env) castFloat(s []byte) (float64, error) {
	if len(bytes.TrimSpace(s)) == 0 {
		return 0, nil
	}
	return env.parseFloat(s)
}

// AllHold reports whether all conditions are true (neither NULL nor zero) for a row. Any errors
// come from Eval.
//
// Once a condition is false, AllHold skips the rest, so they produce no errors or warnings. If an
// integer-typed condition is NULL, AllHold continues, as TiDB does.
func AllHold(conditions []Expr, row table.Row) (bool, error) {
	all := true
	for i := range conditions {
		e := &conditions[i]
		d, err := e.Eval(row)
		if err != nil {
			return false, err
		}
		if d.Kind == table.Null && e.typ.Integer() {
			all = false
			continue
		}
		holds, err := e.env.truth(d)
		if !holds || err != nil {
			return false, err
		}
	}
	return all, nil
}

// truth reports whether d is true as a condition. NULL and zero are false.
func (env *Env) truth(d datum) (bool, error) {
	switch d.Kind {
	case table.Float:
		return d.Float() != 0, nil
	case table.Decimal:
		return !d.Decimal.IsZero(), nil
	case table.String:
		f, err := env.parseFloat(d.Bytes)
		return f != 0, err
	case table.JSON: // only the number 0 is false
		scalar, literal := d.JSONScalar()
		isNumber := !literal && scalar.Kind != table.Null && scalar.Kind != table.String
		if isNumber {
			return env.truth(scalar)
		}
		return true, nil
	case table.Vector: // only the empty vector is false
		const headerBytes = 4 // the number of elements
		return len(d.Bytes) > headerBytes, nil
	}
	return d.Bits != 0, nil
}

// castToReal implements CAST(a AS DOUBLE) for an integer or a decimal. Its signatures use the reals
// class, so the argument has already been converted.
func castToReal(_ *call, a datum) (datum, error) { return a, nil }

// castStringToReal implements CAST(a AS DOUBLE) and CAST(a AS FLOAT).
func castStringToReal(c *call, a datum) (datum, error) {
	f, err := c.env.castFloat(a.Bytes)
	overflowsFloat32 := c.typ.Code == table.TypeFloat && math.Abs(f) > math.MaxFloat32
	if err == nil && overflowsFloat32 {
		err = &Error{codeOutOfRange, fmt.Sprintf("constant %v overflows float", f)}
	}
	return table.NewFloat(f), err
}

// castIntToDecimal implements CAST(a AS DECIMAL(precision, scale)). A number with too many digits
// is clamped to the largest one that fits, which counts as a truncation.
func castIntToDecimal(c *call, a datum) (_ datum, err error) {
	const maxPrecision = 65
	precision := c.field.GetFlen()
	scale := c.field.GetDecimal()
	if precision < 0 || scale < 0 { // the cast doesn't specify them
		return a, nil
	}
	if scale > precision || precision > maxPrecision {
		return null, fmt.Errorf("%w: DECIMAL(%d, %d)", ErrInvalid, precision, scale)
	}
	value := rescale(a.Decimal, int(scale))
	if table.WholeDigits(value) > int(precision-scale) {
		// Replace all digits with nines: the coefficient becomes 10^precision - 1.
		tooLarge := rescale(apd.New(1, 0), int(precision)) // its coefficient is 10^precision
		value.Coeff.Sub(&tooLarge.Coeff, apd.NewBigInt(1))
		err = c.env.truncated(outOfRange("DECIMAL", fmt.Sprintf("(%d, %d)", precision, scale)))
	}
	return table.NewDecimal(value), err
}
