// A check that the code under test doesn't modify its arguments.

package explain

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
)

// Input returns the bytes of s as part of a larger buffer, like a key in a decoded request. Code
// that appends to them overwrites the rest of the buffer, which Unchanged detects.
func Input(s string) []byte { return []byte(s + "~~~~~~~~~~~~~~~~~~~~~~~~")[:len(s)] }

// Unchanged records v and returns a function that checks that v hasn't changed. It follows pointers
// and exported fields, and includes the spare capacity of byte slices. v must not contain cycles.
//
//	unchanged := h.Unchanged("the request", request)
//	server.Handle(request)
//	unchanged()
func (h *History) Unchanged(what string, v any) (check func()) {
	before := Dump(v)
	return func() {
		h.T.Helper()
		if after := Dump(v); after != before {
			h.Check(false, what+" belongs to the caller and remains "+before, "%s", after)
		}
	}
}

// Dump returns everything Unchanged examines, as text.
func Dump(v any) string { return string(dump(nil, reflect.ValueOf(v))) }

// dump appends v to b as text. A | character separates a byte slice from its spare capacity.
func dump(b []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.Invalid:
		return append(b, "nil"...)
	case reflect.Pointer, reflect.Interface:
		return dump(b, v.Elem())
	case reflect.Struct:
		b = append(b, '{')
		for i := range v.NumField() {
			if f := v.Field(i); f.CanInterface() {
				b = append(dump(b, f), ' ')
			}
		}
		return append(b, '}')
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 {
			p := v.Bytes()
			return strconv.AppendQuote(b, string(p)+"|"+string(p[len(p):cap(p)]))
		}
		b = append(b, '[')
		for i := range v.Len() {
			b = append(dump(b, v.Index(i)), ' ')
		}
		return append(b, ']')
	case reflect.Map:
		var pairs []string
		for key, value := range v.Seq2() {
			pair := append(dump(nil, key), ':')
			pair = dump(pair, value)
			pairs = append(pairs, string(pair))
		}
		slices.Sort(pairs)
		return fmt.Append(b, pairs)
	}
	return fmt.Append(b, v)
}
