// Comparisons and logic. SQL's logic has three values: NULL means "unknown".

package expr

import (
	"bytes"
	"cmp"
	"fmt"
	"unicode/utf8"

	"tinykv/kv/coprocessor/table"
)

// compare orders two values of one type. NULL is the smallest. The collation must be binary.
func compare(a, b datum, collation table.Collation) int {
	switch {
	case a.Kind == table.Int && b.Kind == table.Uint:
		return -compare(b, a, collation)
	case a.Kind == table.Uint && b.Kind == table.Int && b.Int() < 0:
		return 1
	case a.Kind == table.Uint && (b.Kind == table.Uint || b.Kind == table.Int):
		return cmp.Compare(a.Bits, b.Bits)
	case a.Kind != b.Kind:
		return cmp.Compare(a.Kind, b.Kind)
	case a.Kind == table.Int:
		return cmp.Compare(a.Int(), b.Int())
	case a.Kind == table.Float:
		return cmp.Compare(a.Float(), b.Float())
	case a.Kind == table.Decimal:
		return a.Decimal.Cmp(b.Decimal)
	case collation.Pads():
		return bytes.Compare(bytes.TrimRight(a.Bytes, " "), bytes.TrimRight(b.Bytes, " "))
	}
	return bytes.Compare(a.Bytes, b.Bytes)
}

// Ordered reports whether Compare knows the order of e's values.
func (e *Expr) Ordered() bool {
	switch e.typ.Code {
	case table.TypeEnum, table.TypeSet, table.TypeJSON, table.TypeVector: // an ENUM sorts by number, but its MIN is by name
		return false
	}
	return e.typ.Kind() != table.String || e.typ.Collation.Binary()
}

// Compare orders two values of e, which must be Ordered. NULL is the smallest.
func (e *Expr) Compare(a, b table.Datum) int { return compare(e.local(a), e.local(b), e.typ.Collation) }

// comparison makes an operator that is true if the first argument is less than, equal to or greater than the second, as chosen.
func comparison(less, equal, greater bool) func(*call) evaluator {
	outcomes := [...]datum{boolean(less), boolean(equal), boolean(greater)}
	return binary(func(c *call, a, b datum) (datum, error) { return outcomes[compare(a, b, c.typ.Collation)+1], nil })
}

// nullSafeEqual is a <=> b, for which NULL is a value like any other.
func nullSafeEqual(c *call) evaluator {
	return func(row table.Row) (datum, error) {
		a, b, err := c.both(row)
		return boolean(compare(a, b, c.typ.Collation) == 0), err
	}
}

// in is a IN (b, c, …), which means a = b OR a = c OR ….
func in(c *call) evaluator {
	return func(row table.Row) (datum, error) {
		a, err := c.args[0].Eval(row)
		if err != nil || a.Kind == table.Null {
			return null, err
		}
		result := boolean(false)
		for i := 1; i < len(c.args); i++ {
			switch b, err := c.args[i].Eval(row); {
			case err != nil:
				return null, err
			case b.Kind == table.Null:
				result = null
			case compare(a, b, c.typ.Collation) == 0:
				return boolean(true), nil
			}
		}
		return result, nil
	}
}

// connective makes AND or OR. One argument with the decisive value decides the result, even if the other is NULL.
func connective(decisive bool) func(*call) evaluator {
	return func(c *call) evaluator {
		return func(row table.Row) (datum, error) {
			result := boolean(!decisive)
			for i := range c.args {
				switch d, err := c.args[i].Eval(row); {
				case err != nil:
					return null, err
				case d.Kind == table.Null:
					result = null
				case (d.Bits != 0) == decisive:
					return boolean(decisive), nil
				}
			}
			return result, nil
		}
	}
}

func xor(_ *call, a, b datum) (datum, error) { return boolean((a.Bits != 0) != (b.Bits != 0)), nil }

// is makes IS TRUE, IS FALSE and NOT. They differ in the truth value that they want, and in their result for NULL.
func is(want bool, ifNull datum) func(*call) evaluator {
	return func(c *call) evaluator {
		return func(row table.Row) (datum, error) {
			d, err := c.args[0].Eval(row)
			if err != nil || d.Kind == table.Null {
				return ifNull, err
			}
			truth, err := c.env.truth(d)
			return boolean(truth == want), err
		}
	}
}

func isNull(c *call) evaluator {
	return func(row table.Row) (datum, error) {
		d, err := c.args[0].Eval(row)
		return boolean(d.Kind == table.Null), err
	}
}

// like is a LIKE pattern ESCAPE e. Trailing spaces count in every collation.
func like(c *call) evaluator {
	escape := c.args[2].as(integers)
	c.args = []Expr{c.args[0].as(texts), c.args[1].as(texts)}
	next := utf8.DecodeRune
	if c.typ.Collation == table.Bytewise {
		next = func(b []byte) (rune, int) { return rune(b[0]), 1 }
	}
	return func(row table.Row) (datum, error) {
		s, pattern, err := c.both(row)
		if err != nil || s.Kind == table.Null || pattern.Kind == table.Null {
			return null, err
		}
		e, err := escape.Eval(row)
		if err != nil || e.Kind == table.Null {
			return null, err
		}
		return boolean(match(s.Bytes, pattern.Bytes, rune(byte(e.Bits)), next)), nil
	}
}

// match reports whether s matches a pattern, in which _ is any character and % any characters. next reads one character.
//
// After a mismatch only the last % has to take one more character, so the time is at most the product of the lengths.
func match(s, pattern []byte, escape rune, next func([]byte) (rune, int)) bool {
	i, j := 0, 0            // in s and in the pattern
	retryI, retryJ := 0, -1 // after the last %
	for i < len(s) || j < len(pattern) {
		if j < len(pattern) {
			want, n := next(pattern[j:])
			j += n
			literal := want == escape
			if literal && j < len(pattern) {
				want, n = next(pattern[j:])
				j += n
			}
			if want == '%' && !literal {
				retryI, retryJ = i, j
				continue
			}
			if i < len(s) {
				if got, n := next(s[i:]); got == want || want == '_' && !literal {
					i += n
					continue
				}
			}
		}
		if retryJ < 0 || retryI == len(s) {
			return false
		}
		_, n := next(s[retryI:])
		retryI += n
		i, j = retryI, retryJ
	}
	return true
}

// collationNames has TiDB's collations that are not binary.
var collationNames = map[table.Collation]string{
	-33: "utf8_general_ci", -45: "utf8mb4_general_ci", -192: "utf8_unicode_ci", -224: "utf8mb4_unicode_ci",
	-255: "utf8mb4_0900_ai_ci", -28: "gbk_chinese_ci", -87: "gbk_bin",
}

func collationName(c table.Collation) string {
	return "the collation " + cmp.Or(collationNames[c], fmt.Sprint(-c))
}
