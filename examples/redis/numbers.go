// Parsing, adding and formatting numbers as Redis does.

package main

import (
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// parseInt accepts only the shortest form of a number: not "+1", "01" or "-0".
func parseInt(text string) (int64, bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || strconv.FormatInt(n, 10) != text {
		return 0, false
	}
	return n, true
}

// int parses an argument that must be an integer.
func (c *call) int(text string) int64 {
	n, valid := parseInt(text)
	c.refuseIf(!valid, errNotInteger)
	return n
}

// optionalCount returns the count that may follow the key in a command such as LPOP, and whether
// one was given. If not, n is 1.
func (c *call) optionalCount() (n int64, given bool) {
	if len(c.args) == 1 {
		return 1, false
	}
	n, valid := parseInt(c.args[1])
	c.refuseIf(!valid || n < 0, "ERR value is out of range, must be positive")
	return max(n, 0), true
}

// add returns a + b. It refuses the command if the sum overflows.
func (c *call) add(a, b int64) int64 {
	overflows := (b > 0 && a > math.MaxInt64-b) || (b < 0 && a < math.MinInt64-b)
	c.refuseIf(overflows, "ERR increment or decrement would overflow")
	return a + b
}

// indexRange returns the first index and the number of elements from start to stop, both inclusive.
// Negative indexes count from the end.
func indexRange(start, stop, length int64) (first, count int64) {
	if start < 0 {
		start = max(start+length, 0)
	}
	if stop < 0 {
		stop += length
	}
	stop = min(stop, length-1)
	if start > stop {
		return 0, 0
	}
	return start, stop - start + 1
}

// floatSyntax matches the lowercase forms of what C's strtod accepts, except NaN: "-inf", "1.5e3",
// ".5" or "0x1.8p3". Group 1 captures a decimal number's digits before the exponent, and group 2
// captures a hexadecimal number's digits.
var floatSyntax = regexp.MustCompile(
	`^[+-]?(?:inf|infinity|(\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|0x([\da-f]+\.?[\da-f]*|\.[\da-f]+)(?:p[+-]?\d+)?)$`)

// goFloat translates a float from C syntax to Go syntax. The result named ordinary is true if the
// text denotes neither zero nor infinity. If such a text then parses as zero or infinity, the
// number was out of range.
func goFloat(text string) (translated string, ordinary, valid bool) {
	text = strings.ToLower(text)
	groups := floatSyntax.FindStringSubmatch(text)
	if groups == nil {
		return "", false, false
	}
	decimalDigits, hexDigits := groups[1], groups[2]
	if hexDigits != "" && !strings.Contains(text, "p") {
		text += "p0" // Go requires an exponent in a hexadecimal float
	}
	digits := decimalDigits + hexDigits
	ordinary = strings.Trim(digits, "0.") != ""
	return strings.TrimSuffix(text, "inity"), ordinary, true // "infinity" becomes "inf"
}

// score parses an argument that must be a score.
func (c *call) score(text string) float64 {
	text, ordinary, valid := goFloat(text)
	f, err := strconv.ParseFloat(text, 64)
	underflows := ordinary && f == 0
	c.refuseIf(!valid || err != nil || underflows, errNotFloat)
	return f
}

// formatScore formats a score as Redis does: with up to 17 significant digits, or as "inf" or
// "-inf".
func formatScore(f float64) string {
	return strings.TrimPrefix(strings.ToLower(strconv.FormatFloat(f, 'g', 17, 64)), "+")
}

// formatScannedScore formats large integers without an exponent, as ZSCAN does for a small sorted
// set.
func formatScannedScore(f float64) string {
	if f == math.Trunc(f) && math.Abs(f) <= 1<<62 {
		return strconv.FormatInt(int64(f), 10)
	}
	return formatScore(f)
}

// On x86 processors, Redis computes INCRBYFLOAT with C's long double, which is more precise than a
// float64. The front gets the same results from a big.Float with the same precision and range.
const (
	longDoubleBits   = 64 // the size of the mantissa
	longDoubleMaxExp = 16384
	longDoubleMinExp = -16444
	longDoubleBytes  = 5 << 10 // bounds the length of such a number's text
)

// longDouble parses a number for addFloats, or refuses the command with errText.
func (c *call) longDouble(text, errText string) *big.Float {
	if len(text) < longDoubleBytes {
		translated, ordinary, valid := goFloat(text)
		f, _, err := big.ParseFloat(translated, 0, longDoubleBits, big.ToNearestEven)
		if valid && err == nil {
			if !ordinary {
				return f // zero or infinity, as written
			}
			if isLongDouble(f) && f.Sign() != 0 { // neither too large nor too small
				return f
			}
		}
	}
	c.refuse(errText)
	return new(big.Float)
}

// isLongDouble reports whether f is finite and its exponent fits in a long double.
func isLongDouble(f *big.Float) bool {
	return !f.IsInf() && f.MantExp(nil) >= longDoubleMinExp && f.MantExp(nil) <= longDoubleMaxExp
}

// addFloats returns a + b as text, with at most 17 decimal places and no trailing zeros. It
// overwrites a.
func (c *call) addFloats(a, b *big.Float) string {
	const errNotFinite = "ERR increment would produce NaN or Infinity"
	if a.IsInf() || b.IsInf() {
		c.refuse(errNotFinite)
		return ""
	}
	sum := a.Add(a, b)
	if !isLongDouble(sum) {
		c.refuse(errNotFinite)
		return ""
	}
	text := strings.TrimRight(sum.Text('f', 17), "0")
	text = strings.TrimSuffix(text, ".")
	if text == "-0" {
		return "0"
	}
	return text
}
