// Arithmetic. A result that doesn't fit in its type is an error. Depending on Env.Flags, division
// by zero either fails or yields NULL with a warning.
//
// A builder is a function that creates the evaluator for one call in a plan; see the call type.

package expr

import (
	"fmt"
	"math"

	"github.com/cockroachdb/apd/v3"

	"tinykv/kv/coprocessor/table"
)

// text formats a numeric datum for an error message.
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

// integerOperator returns the builder for +, -, *, DIV or % on integers. Its evaluator computes the
// exact result using big integers and then checks that it fits in the call's type.
func integerOperator(operator string) func(*call) evaluator {
	return binary(func(c *call, a, b datum) (datum, error) {
		if operator == "*" && c.typ.Unsigned { // TiDB interprets the bits of a negative factor as unsigned
			a.Kind, b.Kind = table.Uint, table.Uint
		}
		var x, y apd.BigInt
		setInteger(&x, a)
		setInteger(&y, b)

		// Compute the result in x.
		aIsZero := a.Kind == table.Int && a.Bits == 0
		bIsMinInt := b.Kind == table.Int && b.Int() == math.MinInt64
		switch {
		case operator == "+":
			x.Add(&x, &y)
		case operator == "-" && aIsZero && bIsMinInt:
			return b, nil // 0 - MinInt64 overflows, but TiDB doesn't notice, and we must match TiDB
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

		// Check that the result fits.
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

// realOperator returns the builder for +, -, *, / or % on floats.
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

// exact is the context for all decimal arithmetic. Its precision is four times the number of digits
// in TiDB's largest decimal, so no operator has to round. Only rescale rounds, by truncating.
var exact = apd.Context{
	Precision: 4 * table.MaxWords * table.WordDigits, Rounding: apd.RoundDown,
	MaxExponent: apd.MaxExponent, MinExponent: apd.MinExponent, Traps: apd.DefaultTraps,
}

// decimalOperator returns the builder for +, - or % on decimals.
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

// fitDecimal returns result as a datum, or an error if it doesn't fit in a TiDB decimal. TiDB
// stores a decimal in at most table.MaxWords nine-digit words. The other arguments are for the
// error message.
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

// multiplyDecimals returns a * b, with the same loss of precision as in TiDB. If the product needs
// more than nine words, TiDB first drops trailing words from the factors, half from each. The
// product keeps at most four words after the decimal point.
func multiplyDecimals(_ *call, a, b datum) (datum, error) {
	const maxScale = 4 * table.WordDigits
	x, y := a.Decimal, b.Decimal
	// whole counts the product's words before the decimal point. In a decimal datum, Bits is the
	// number of digits TiDB reserves there. xWords and yWords count the factors' words after the
	// point.
	whole := table.Words(int(a.Bits + b.Bits))
	xWords := table.Words(scale(x))
	yWords := table.Words(scale(y))
	if whole > table.MaxWords {
		return null, overflow("DECIMAL", a, "*", b)
	}
	productScale := min(scale(x)+scale(y), maxScale, (table.MaxWords-whole)*table.WordDigits)
	if excess := whole + xWords + yWords - table.MaxWords; excess > 0 {
		// If excess is odd, the factor with more words loses the extra one. Make y that factor.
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

// scale returns the number of digits after the decimal point.
func scale(d *apd.Decimal) int { return int(-d.Exponent) }

// rescale returns a copy of d with scale digits after the decimal point, truncating any others.
func rescale(d *apd.Decimal, scale int) *apd.Decimal {
	result := new(apd.Decimal)
	_, _ = exact.Quantize(result, d, int32(-scale)) // fails only if the precision is exceeded
	return result
}

// negate returns -a.
func negate(_ *call, a datum) (datum, error) {
	switch {
	case a.Kind == table.Float:
		return table.NewFloat(-a.Float()), nil
	case a.Kind == table.Decimal:
		return datum{Kind: table.Decimal, Decimal: new(apd.Decimal).Neg(a.Decimal), Bits: a.Bits}, nil
	case a.Kind == table.Int && a.Int() == math.MinInt64, // -a is above the largest int64
		a.Kind == table.Uint && a.Bits > -math.MinInt64: // -a is below the smallest int64
		return null, outOfRange("BIGINT", "-"+text(a))
	}
	return table.NewInt(-a.Int()), nil
}
