// Arithmetic. A result that doesn't fit its type is an error, and a division by zero is NULL with a
// warning.

package expr

import (
	"fmt"
	"math"

	"github.com/cockroachdb/apd/v3"

	"tinykv/kv/coprocessor/table"
)

// text returns a number for the message of an error.
func text(d datum) string {
	switch d.Kind {
	case table.Int:
		return fmt.Sprint(d.Int())
	case table.Uint:
		return fmt.Sprint(d.Bits)
	case table.Float:
		return fmt.Sprint(d.Float())
	}
	return d.Decimal.Text('f')
}

func overflow(sqlType string, a datum, operator string, b datum) error {
	return outOfRange(sqlType, fmt.Sprintf("(%s %s %s)", text(a), operator, text(b)))
}

// integerOperator computes the exact result, and then checks that the type of the call can hold it.
func integerOperator(operator string) func(*call) evaluator {
	return binary(func(c *call, a, b datum) (datum, error) {
		if operator == "*" && c.typ.Unsigned { // TiDB takes the bits of a negative factor as unsigned
			a.Kind, b.Kind = table.Uint, table.Uint
		}
		var x, y apd.BigInt
		setInteger(&x, a)
		setInteger(&y, b)
		switch {
		case operator == "+":
			x.Add(&x, &y)
		case operator == "-" && a.Kind == table.Int && a.Bits == 0 && b.Kind == table.Int && b.Int() == math.MinInt64:
			return b, nil // TiDB misses this one overflow
		case operator == "-":
			x.Sub(&x, &y)
		case operator == "*":
			x.Mul(&x, &y)
		case b.Bits == 0: // the remaining operators, DIV and %, divide by b
			return null, c.env.dividedByZero()
		case operator == "DIV":
			x.Quo(&x, &y)
		default:
			x.Rem(&x, &y)
		}
		switch {
		case c.typ.Unsigned && (x.IsUint64() || x.Sign() == 0):
			return table.NewUint(x.Uint64()), nil
		case c.typ.Unsigned:
			return null, overflow("BIGINT UNSIGNED", a, operator, b)
		case x.IsInt64():
			return table.NewInt(x.Int64()), nil
		}
		return null, overflow("BIGINT", a, operator, b)
	})
}

func realOperator(operator string) func(*call) evaluator {
	return binary(func(c *call, a, b datum) (datum, error) {
		x, y := a.Float(), b.Float()
		switch {
		case operator == "+":
			x += y
		case operator == "-":
			x -= y
		case operator == "*":
			x *= y
		case y == 0: // the remaining operators, / and %, divide by y
			return null, c.env.dividedByZero()
		case operator == "/":
			x /= y
		default:
			x = math.Mod(x, y)
		}
		if math.IsInf(x, 0) {
			return null, overflow("DOUBLE", a, operator, b)
		}
		return table.NewFloat(x), nil
	})
}

// exact has room for every result, so its arithmetic never rounds. Only rescale rounds, by
// cutting digits off.
var exact = apd.Context{
	Precision: 4 * table.MaxWords * table.WordDigits, Rounding: apd.RoundDown,
	MaxExponent: apd.MaxExponent, MinExponent: apd.MinExponent, Traps: apd.DefaultTraps,
}

func decimalOperator(operator string) func(*call) evaluator {
	return binary(func(c *call, a, b datum) (_ datum, err error) {
		result := new(apd.Decimal)
		switch {
		case operator == "+":
			_, err = exact.Add(result, a.Decimal, b.Decimal)
		case operator == "-":
			_, err = exact.Sub(result, a.Decimal, b.Decimal)
		case b.Decimal.IsZero(): // the remaining operator, %, divides by b
			return null, c.env.dividedByZero()
		default:
			_, err = exact.Rem(result, a.Decimal, b.Decimal)
		}
		if err != nil {
			return null, err
		}
		return fitDecimal(result, a, operator, b)
	})
}

// fitDecimal returns the result of an operator, if TiDB's decimals can hold it.
func fitDecimal(result *apd.Decimal, a datum, operator string, b datum) (datum, error) {
	whole := table.Words(table.WholeDigits(result))
	switch {
	case whole > table.MaxWords:
		return null, overflow("DECIMAL", a, operator, b)
	case whole+table.Words(scale(result)) > table.MaxWords:
		return null, &Error{codeDataTruncated, "Data truncated"}
	}
	return table.NewDecimal(result), nil
}

// multiplyDecimals is exact while the product has room in TiDB's nine words. Beyond that, TiDB
// drops the last words of the factors, half from each. It keeps at most four words after the point.
func multiplyDecimals(_ *call, a, b datum) (datum, error) {
	const maxScale = 4 * table.WordDigits
	x, y := a.Decimal, b.Decimal
	whole := table.Words(int(a.Bits + b.Bits)) // Bits is the room for digits before the point
	xWords := table.Words(scale(x))
	yWords := table.Words(scale(y))
	if whole > table.MaxWords {
		return null, overflow("DECIMAL", a, "*", b)
	}
	productScale := min(scale(x)+scale(y), maxScale, (table.MaxWords-whole)*table.WordDigits)
	if excess := whole + xWords + yWords - table.MaxWords; excess > 0 {
		if xWords > yWords {
			x, y = y, x
			xWords, yWords = yWords, xWords
		}
		x = rescale(x, (xWords-excess/2)*table.WordDigits)
		y = rescale(y, (yWords-(excess+1)/2)*table.WordDigits)
	}
	product := new(apd.Decimal)
	if _, err := exact.Mul(product, x, y); err != nil {
		return null, err
	}
	if scale(product) != productScale {
		product = rescale(product, productScale)
	}
	return fitDecimal(product, a, "*", b)
}

func scale(d *apd.Decimal) int { return int(-d.Exponent) }

// rescale returns a copy of d with this many digits after the point. It cuts off further ones.
func rescale(d *apd.Decimal, scale int) *apd.Decimal {
	result := new(apd.Decimal)
	_, _ = exact.Quantize(result, d, int32(-scale)) // it fails only beyond the precision
	return result
}

// negate is -a.
func negate(_ *call, a datum) (datum, error) {
	switch {
	case a.Kind == table.Float:
		return table.NewFloat(-a.Float()), nil
	case a.Kind == table.Decimal:
		return datum{Kind: table.Decimal, Decimal: new(apd.Decimal).Neg(a.Decimal), Bits: a.Bits}, nil
	case a.Kind == table.Int && a.Int() == math.MinInt64, a.Kind == table.Uint && a.Bits > -math.MinInt64:
		return null, outOfRange("BIGINT", "-"+text(a))
	}
	return table.NewInt(-a.Int()), nil
}
