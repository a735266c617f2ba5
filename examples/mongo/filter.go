// Filters. A filter is compiled before any document is read, so an unimplemented operator is
// rejected even if the collection is empty.

package main

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// missing is the value of a field that a document doesn't have.
type missing struct{}

// findField returns the index of the first field with a name, or -1.
func findField(doc bson.D, name string) int {
	return slices.IndexFunc(doc, func(e bson.E) bool { return e.Key == name })
}

// field returns the value of a top-level field, or missing{} if doc has no such field.
func field(doc bson.D, name string) any {
	if i := findField(doc, name); i >= 0 {
		return doc[i].Value
	}
	return missing{}
}

// withoutField returns doc without the first field with a name. It doesn't modify doc.
func withoutField(doc bson.D, name string) bson.D {
	if i := findField(doc, name); i >= 0 {
		return slices.Concat(doc[:i], doc[i+1:])
	}
	return doc
}

// fieldIndex finds fields by name, so that finding all fields of a wide document doesn't take
// quadratic time. Its key is a document's first field, and the documents must not change.
type fieldIndex map[*bson.E]map[string]int

// find is like findField.
func (x fieldIndex) find(doc bson.D, name string) int {
	const wide = 64
	if len(doc) < wide {
		return findField(doc, name)
	}
	if x[&doc[0]] == nil {
		x[&doc[0]] = make(map[string]int, len(doc))
		for i, e := range slices.Backward(doc) {
			x[&doc[0]][e.Key] = i + 1 // so that a missing name gives -1
		}
	}
	return x[&doc[0]][name] - 1
}

// arrayIndex parses a path component, such as the "0" in "a.0", as an array index. It reports false
// unless the component is a non-negative number in its shortest form.
func arrayIndex(part string) (int, bool) {
	i, err := strconv.Atoi(part)
	return i, err == nil && i >= 0 && strconv.Itoa(i) == part
}

// indexed wraps an array that a path reached by indexing into another array, as "a.0" reaches [1,
// 2] in {a: [[1, 2]]}. A condition tests such an array only as a whole. For any other array, it
// also tests each element.
type indexed struct{ bson.A }

// valuesAt returns the values at a path. There may be several or none, because a path descends into
// every document in an array: in {a: [{b: 1}, {b: 2}]}, the path "a.b" has the values 1 and 2.
func (x fieldIndex) valuesAt(value any, path []string) (values []any) {
	if len(path) == 0 {
		return []any{value}
	}
	switch v := value.(type) {
	case bson.D:
		if i := x.find(v, path[0]); i >= 0 {
			return x.valuesAt(v[i].Value, path[1:])
		}
	case bson.A:
		// In an array, path[0] has two meanings, and both apply. It names a field in each element
		// that is a document. If it is a number, it also names the element at that index.
		index, isIndex := arrayIndex(path[0])
		for i, element := range v {
			doc, isDoc := element.(bson.D)
			if isDoc {
				values = append(values, x.valuesAt(doc, path)...)
			}
			if !isIndex || i != index {
				continue
			}
			array, isArray := element.(bson.A)
			pathEndsHere := len(path) == 1
			hasParts := isDoc || isArray
			switch {
			case isArray && pathEndsHere:
				values = append(values, indexed{array})
			case hasParts || pathEndsHere:
				values = append(values, x.valuesAt(element, path[1:])...)
			}
		}
		return values
	}
	return []any{missing{}}
}

// filter is a compiled filter.
type filter struct {
	test       func(subject) bool
	span              // holds the sort key of every matching document's id
	equalities bson.D // paths and their required values; an upsert adds them to its document

	choices map[string]bson.A // by path; a matching document has one of these values there
	bounds  map[string][]span // by path; a matching document has a value there within each span

	alternatives []alternatives // a matching document satisfies a filter in each list

	// If hasCandidates is set, only documents whose ids have these sort keys can match. They are
	// sorted. See findCandidates.
	candidates    []string
	hasCandidates bool
}

// subject is a document that a filter tests.
type subject struct {
	doc bson.D
	fieldIndex
}

func (f filter) matches(doc bson.D) bool { return f.test(subject{doc, fieldIndex{}}) }

// filter compiles a filter such as {a: 1, $or: [...]}. A document matches if it passes every
// entry's test. The filter must not be used if it has recorded an error.
func (a *arguments) filter(spec bson.D) filter {
	f := filter{span: allValues, choices: map[string]bson.A{}, bounds: map[string][]span{}}
	var tests []func(subject) bool
	for _, e := range spec {
		if strings.HasPrefix(e.Key, "$") {
			tests = append(tests, f.addLogical(a, e.Key, e.Value))
		} else {
			tests = append(tests, f.addField(a, e.Key, e.Value))
		}
	}
	f.test = allOf(tests)
	return f
}

func allOf[T any](tests []func(T) bool) func(T) bool {
	return func(v T) bool { return !slices.ContainsFunc(tests, func(test func(T) bool) bool { return !test(v) }) }
}

func anyOf[T any](tests []func(T) bool) func(T) bool {
	return func(v T) bool { return slices.ContainsFunc(tests, func(test func(T) bool) bool { return test(v) }) }
}

func not[T any](test func(T) bool) func(T) bool { return func(v T) bool { return !test(v) } }

// addLogical compiles an $and, $or or $nor entry and returns its test. A clause that every matching
// document must satisfy also narrows f's id range and adds to what f knows about such documents.
func (f *filter) addLogical(a *arguments, op string, operand any) func(subject) bool {
	clauses, _ := operand.(bson.A)
	if op != "$and" && op != "$or" && op != "$nor" {
		a.fail(badValue.errorf("unknown or unsupported top level operator: %s", op))
	}
	if len(clauses) == 0 || slices.ContainsFunc(clauses, not(is[bson.D])) {
		a.fail(badValue.errorf("%s needs an array of filters", op))
	}
	var tests []func(subject) bool
	var optional alternatives
	for _, clause := range clauses {
		spec, _ := clause.(bson.D)
		inner := a.filter(spec)
		mustHold := op == "$and" || (op == "$or" && len(clauses) == 1)
		if mustHold {
			f.span = f.intersect(inner.span)
			f.equalities = append(f.equalities, inner.equalities...)
			maps.Copy(f.choices, inner.choices)
			for path, bounds := range inner.bounds {
				f.bounds[path] = append(f.bounds[path], bounds...)
			}
			f.alternatives = append(f.alternatives, inner.alternatives...)
		} else if op == "$or" {
			optional = append(optional, inner)
		}
		tests = append(tests, inner.test)
	}
	if len(optional) > 0 {
		f.alternatives = append(f.alternatives, optional)
	}
	switch op {
	case "$and":
		return allOf(tests)
	case "$or":
		return anyOf(tests)
	}
	return not(anyOf(tests))
}

// addField compiles an entry such as {"a.b": {$gt: 1}} and returns its test. It may also narrow f's
// id range and add to its equalities, choices, bounds and alternatives.
func (f *filter) addField(a *arguments, path string, operand any) func(subject) bool {
	operators := operatorsOf(operand)
	test := a.operators(operators)

	// Some operators also narrow the id range or supply a value for an upsert.
	options := field(operators, "$options")
	for _, op := range operators {
		list, _ := op.Value.(bson.A)
		flags := options
		takesList := op.Key == "$in" || op.Key == "$all"
		if takesList && len(list) == 1 {
			op, flags = operatorsOf(list[0])[0], missing{} // a one-element list is equivalent to that element
		}
		if op.Key == "$eq" {
			f.equalities = append(f.equalities, bson.E{Key: path, Value: op.Value})
			f.choices[path] = bson.A{op.Value}
		}
		if op.Key == "$in" && !slices.ContainsFunc(list, is[bson.Regex]) {
			f.choices[path] = list
		}
		if op.Key == "$all" && len(list) > 1 && !is[bson.Regex](list[0]) {
			f.choices[path] = list[:1]
		}
		if op.Key == "$regex" {
			f.addRegex(path, regexOf(op.Value, flags))
		}
		// An array can't bound the entries of an index, which hold only its elements.
		if path != "_id" && isRange(op.Key) && !is[bson.A](op.Value) {
			f.bounds[path] = append(f.bounds[path], comparedTo(op.Key, op.Value))
		}
		if path == "_id" && slices.Contains([]string{"$eq", "$gt", "$gte"}, op.Key) {
			f.start = max(f.start, sortKey(op.Value))
		}
		if path == "_id" && slices.Contains([]string{"$eq", "$lt", "$lte"}, op.Key) {
			f.end = min(f.end, sortKey(op.Value)+"\x00") // end is exclusive, so use the next possible key
		}
	}
	parts := strings.Split(path, ".")
	return func(s subject) bool { return test(s.valuesAt(s.doc, parts)) }
}

// is reports whether a value has the type T.
func is[T any](value any) bool {
	_, has := value.(T)
	return has
}

func isRange(op string) bool { return op == "$gt" || op == "$gte" || op == "$lt" || op == "$lte" }

// isOperators reports whether a value is a document of operators.
func isOperators(value any) bool {
	doc, _ := value.(bson.D)
	return len(doc) > 0 && strings.HasPrefix(doc[0].Key, "$")
}

// operatorsOf returns a field's operand as a document of operators. A plain value v becomes {$eq:
// v}, and a regular expression r becomes {$regex: r}.
func operatorsOf(operand any) bson.D {
	if _, isRegex := operand.(bson.Regex); isRegex {
		return document("$regex", operand)
	}
	if isOperators(operand) {
		return operand.(bson.D)
	}
	return document("$eq", operand)
}

// condition tests the values at a path.
type condition = func(values []any) bool

func (a *arguments) operators(operators bson.D) condition {
	var tests []condition
	for _, op := range operators {
		tests = append(tests, a.operator(op.Key, op.Value, operators))
	}
	return allOf(tests)
}

// operator compiles one operator. siblings holds all the operators on the same field,
// because $regex takes its flags from its sibling $options.
func (a *arguments) operator(op string, operand any, siblings bson.D) condition {
	_, isRegex := operand.(bson.Regex)
	switch {
	case op == "$eq", isRange(op) && !isRegex:
		return comparison(op, operand)
	case op == "$ne" && !isRegex:
		return not(comparison("$eq", operand))
	case op == "$in" || op == "$nin" || op == "$all":
		return a.list(op, operand)
	case op == "$not" && (isRegex || isOperators(operand)):
		return not(a.operators(operatorsOf(operand)))
	case op == "$exists":
		return exists(isTrue(operand))
	case op == "$size":
		if n, whole := wholeNumber(operand); whole && n >= 0 {
			return hasSize(n)
		}
	case op == "$regex":
		return a.regex(operand, field(siblings, "$options"))
	case op == "$options" && field(siblings, "$regex") != missing{}:
		return func([]any) bool { return true } // already handled by the case above
	}
	a.fail(badValue.errorf("unknown or unsupported operator, or an invalid operand: %s", op))
	return nil
}

// exists returns a condition that holds if a path has a value or, when want is false, if it has
// none.
func exists(want bool) condition {
	isPresent := func(v any) bool { return v != missing{} }
	return func(values []any) bool { return slices.ContainsFunc(values, isPresent) == want }
}

// hasSize returns a condition that holds if any of the values is an array of n elements.
func hasSize(n int64) condition {
	fits := func(v any) bool {
		array, isArray := unwrap(v).(bson.A)
		return isArray && int64(len(array)) == n
	}
	return func(values []any) bool { return slices.ContainsFunc(values, fits) }
}

// list compiles $in, $nin or $all.
func (a *arguments) list(op string, operand any) condition {
	list, isArray := operand.(bson.A)
	if !isArray || slices.ContainsFunc(list, isOperators) {
		a.fail(badValue.errorf("%s needs an array of values", op))
	}
	// Plain values are looked up in a set, so a long list costs no more than a short one.
	var tests []condition
	plain := map[string]bool{}
	for _, item := range list {
		if is[bson.Regex](item) {
			tests = append(tests, a.operators(operatorsOf(item)))
		} else {
			plain[sortKey(item)] = true
		}
	}
	if len(plain) > 0 {
		tests = append(tests, func(values []any) bool {
			found := map[string]bool{}
			return anyValue(func(v any) bool {
				if key := sortKey(v); plain[key] {
					found[key] = true
				}
				return len(found) == len(plain) || (len(found) > 0 && op != "$all")
			})(values)
		})
	}
	switch {
	case op == "$nin":
		return not(anyOf(tests))
	case op == "$all" && len(tests) > 0:
		return allOf(tests)
	}
	return anyOf(tests) // $in, or an empty $all, which matches nothing
}

// comparison returns the condition for $eq, $gt, $gte, $lt or $lte. It holds only for values of the
// operand's type. NaN is equal to itself and is neither less than nor greater than any number.
func comparison(op string, operand any) condition {
	want, nan := sortKey(operand), sortKey(math.NaN())
	return anyValue(func(v any) bool {
		switch got := sortKey(v); {
		case got == want:
			return op != "$gt" && op != "$lt"
		case op == "$eq":
			return false
		case got[0] != want[0]: // the first byte of a sort key is the type
			return false
		case got == nan || want == nan:
			return false
		case op == "$gt" || op == "$gte":
			return got > want
		default:
			return got < want
		}
	})
}

// anyValue returns a condition that holds if test accepts any of the values, or any element of a
// value that is an array.
func anyValue(test func(any) bool) condition {
	return func(values []any) bool {
		return slices.ContainsFunc(values, func(v any) bool {
			elements, _ := v.(bson.A)
			return test(unwrap(v)) || slices.ContainsFunc(elements, test)
		})
	}
}

// unwrap returns the array inside an indexed, or any other value unchanged.
func unwrap(value any) any {
	if v, isIndexed := value.(indexed); isIndexed {
		return v.A
	}
	return value
}

// isTrue reports whether MongoDB treats a value as true: anything but false, null and zero.
func isTrue(value any) bool { return value != false && value != nil && sortKey(value) != sortKey(0.0) }

// wholeNumber converts a value to an int64 and reports whether it is a whole number that fits.
func wholeNumber(value any) (int64, bool) {
	switch v := value.(type) {
	case int32:
		return int64(v), true
	case int64:
		return v, true
	case float64:
		return int64(v), v == math.Trunc(v) && math.Abs(v) < math.MaxInt64
	}
	return 0, false
}
