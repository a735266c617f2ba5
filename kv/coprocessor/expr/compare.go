// Comparisons and logic. SQL uses three-valued logic, in which NULL means "unknown".
//
// A builder is a function that creates the evaluator for one call in a plan; see the call type.

package expr

import (
	"bytes"
	"cmp"
	"slices"
	"unicode/utf8"

	"tinykv/kv/coprocessor/table"
)

// compare compares two values of the same type, like cmp.Compare. One integer may be signed and the
// other unsigned. NULL is the smallest value. Strings are compared bytewise, so the caller must
// have replaced them with their sort keys (table.Collation.SortKey).
func compare(a, b datum) int {
	switch {
	case a.Kind == table.Int && b.Kind == table.Uint:
		return -compare(b, a)
	case a.Kind == table.Uint && b.Kind == table.Int && b.Int() < 0:
		return 1
	case a.Kind == table.Uint && (b.Kind == table.Uint || b.Kind == table.Int):
		return cmp.Compare(a.Bits, b.Bits)
	case a.Kind != b.Kind: // table.Null is the smallest kind
		return cmp.Compare(a.Kind, b.Kind)
	case a.Kind == table.Int:
		return cmp.Compare(a.Int(), b.Int())
	case a.Kind == table.Float:
		return cmp.Compare(a.Float(), b.Float())
	case a.Kind == table.Decimal:
		return a.Decimal.Cmp(b.Decimal)
	}
	return bytes.Compare(a.Bytes, b.Bytes)
}

// Ordered reports whether Compare knows how to order e's values.
func (e *Expr) Ordered() bool {
	switch e.typ.Code {
	case table.TypeEnum, table.TypeSet, table.TypeJSON, table.TypeVector:
		// ENUM and SET have two orderings: ORDER BY uses their numbers, but MIN and MAX use their
		// names. We don't implement ordering for JSON or vectors.
		return false
	case table.TypeTimestamp: // local time repeats when daylight saving time ends
		return !e.lacksZone()
	}
	return e.typ.Kind() != table.String || e.typ.Collation.Known()
}

// Compare compares two values of e, which must be Ordered. NULL is the smallest value.
func (e *Expr) Compare(a, b table.Datum) int {
	collation := e.typ.Collation
	bothStrings := a.Kind == table.String && b.Kind == table.String
	if bothStrings && collation.Known() {
		e.env.Work += (len(a.Bytes) + len(b.Bytes)) / bytesPerStep
		return bytes.Compare(collation.SortKey(a.Bytes), collation.SortKey(b.Bytes))
	}
	return compare(e.local(a), e.local(b))
}

// comparison returns the builder for an operator such as <=. The arguments are the operator's
// results when its first operand is less than, equal to, and greater than its second, respectively.
// For example, <= is comparison(true, true, false).
func comparison(less, equal, greater bool) func(*call) evaluator {
	return binary(func(_ *call, a, b datum) (datum, error) {
		order := compare(a, b)
		switch {
		case order < 0:
			return boolean(less), nil
		case order > 0:
			return boolean(greater), nil
		}
		return boolean(equal), nil
	})
}

// nullSafeEqual evaluates "a <=> b", which treats NULL like any other value.
func nullSafeEqual(c *call) evaluator {
	return func(row table.Row) (datum, error) {
		a, b, err := c.both(row)
		return boolean(compare(a, b) == 0), err
	}
}

// in evaluates "a IN (b, c, …)", which means "a = b OR a = c OR …". The list may contain thousands
// of constants, so the function sorts them once and uses binary search.
func in(c *call) evaluator {
	var constants []datum
	var others []Expr // the list elements that are evaluated for each row
	for _, arg := range c.args[1:] {
		if arg.constant {
			if d, err := arg.Eval(nil); err == nil {
				constants = append(constants, d)
				continue
			}
		}
		others = append(others, arg)
	}
	slices.SortFunc(constants, compare)

	// If a is not found and the list contains a NULL, the result is NULL. NULLs sort first.
	notFound := boolean(false)
	if len(constants) > 0 && constants[0].Kind == table.Null {
		notFound = null
	}
	return func(row table.Row) (datum, error) {
		a, err := c.args[0].Eval(row)
		if err != nil || a.Kind == table.Null {
			return null, err
		}
		if _, found := slices.BinarySearchFunc(constants, a, compare); found {
			return boolean(true), nil
		}
		result := notFound
		for i := range others {
			b, err := others[i].Eval(row)
			switch {
			case err != nil:
				return null, err
			case b.Kind == table.Null:
				result = null
			case compare(a, b) == 0:
				return boolean(true), nil
			}
		}
		return result, nil
	}
}

// connective returns the builder for AND or OR. decisive is false for AND and true for OR. If
// either operand has that truth value, that is the result, even if the other operand is NULL.
func connective(decisive bool) func(*call) evaluator {
	return func(c *call) evaluator {
		return func(row table.Row) (datum, error) {
			result := boolean(!decisive)
			for i := range c.args {
				d, err := c.args[i].Eval(row)
				switch {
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

// is returns the builder for IS TRUE, IS FALSE or NOT. If the operand is NULL, the result is
// ifNull. Otherwise the result is whether the operand's truth value equals want.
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

// like evaluates "s LIKE pattern ESCAPE e". Trailing spaces are significant in every collation.
func like(c *call) evaluator {
	escape := c.args[2].as(integers)
	c.args = []Expr{c.args[0].as(texts), c.args[1].as(texts)} // for c.both
	return func(row table.Row) (datum, error) {
		s, pattern, err := c.both(row)
		if err != nil || s.Kind == table.Null || pattern.Kind == table.Null {
			return null, err
		}
		e, err := escape.Eval(row)
		if err != nil || e.Kind == table.Null {
			return null, err
		}
		escapeChar := rune(byte(e.Bits)) // TiDB sends the character as an integer
		return boolean(c.match(s.Bytes, pattern.Bytes, escapeChar)), nil
	}
}

// match reports whether s matches a pattern in which _ matches any single character and % matches
// zero or more characters. In the pattern, the escape character makes the next character literal.
//
// After a mismatch, only the last % needs to consume one more character, so the running time is
// bounded by the product of the lengths.
func (c *call) match(s, pattern []byte, escape rune) bool {
	next := utf8.DecodeRune
	if c.typ.Collation == table.Bytewise {
		next = func(b []byte) (rune, int) { return rune(b[0]), 1 }
	}
	i, j := 0, 0            // the positions in s and in the pattern
	retryI, retryJ := 0, -1 // the positions after the last %; retryJ is -1 before the first %
	for i < len(s) || j < len(pattern) {
		c.env.Work++
		if j < len(pattern) {
			// Read the next pattern character and try to match it.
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
				got, n := next(s[i:])
				matchesAny := want == '_' && !literal
				if matchesAny || c.typ.Collation.SameCharacter(want, got) {
					i += n
					continue
				}
			}
		}
		// Mismatch: make the last % consume one more character.
		if retryJ < 0 || retryI == len(s) {
			return false
		}
		_, n := next(s[retryI:])
		retryI += n
		i, j = retryI, retryJ
	}
	return true
}
