// Updates: either a replacement document or operators that change a document's fields.

package main

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// maxPadding bounds the index to which an update may extend an array, as in MongoDB. It also
// bounds the nulls that one update adds to all arrays, since more would not fit in a document.
const maxPadding = 1_500_000

var updateOperators = []string{"$set", "$setOnInsert", "$unset", "$inc", "$push", "$addToSet"}

// update is a compiled update.
type update struct {
	replacement bson.D   // nil if the update consists of operators
	changes     []change // what the operators do, sorted by path
}

// change is what an operator does to one path.
type change struct {
	op      string
	path    []string
	operand any
}

// update compiles a replacement such as {a: 1}, or operators such as {$set: {a: 1}}.
func (a *arguments) update(spec bson.D) update {
	if !isOperators(spec) {
		if slices.ContainsFunc(spec, func(e bson.E) bool { return strings.HasPrefix(e.Key, "$") }) {
			a.fail(dollarPrefixedField.errorf("a replacement can't have operators"))
		}
		return update{replacement: append(bson.D{}, spec...)}
	}
	var u update
	for _, op := range spec {
		fields, isDoc := op.Value.(bson.D)
		if !isDoc || !slices.Contains(updateOperators, op.Key) {
			a.fail(failedToParse.errorf("unknown or unsupported update operator, or an invalid operand: %s", op.Key))
		}
		for _, e := range fields {
			u.changes = append(u.changes, a.change(op.Key, e.Key, e.Value))
		}
	}

	// Sort the changes by path, because MongoDB adds new fields in name order. Sorting also puts a
	// path such as "a" directly before the paths inside it, such as "a.b", so comparing neighbours
	// finds every pair of overlapping changes.
	slices.SortFunc(u.changes, func(a, b change) int { return slices.Compare(a.path, b.path) })
	for i := 1; i < len(u.changes); i++ {
		previous, path := u.changes[i-1].path, u.changes[i].path
		overlap := len(previous) <= len(path) && slices.Equal(previous, path[:len(previous)])
		if overlap {
			a.fail(conflictingUpdate.errorf("the update changes %s twice", strings.Join(path, ".")))
		}
	}
	return u
}

func (a *arguments) change(op, path string, operand any) change {
	c := change{op, strings.Split(path, "."), operand}
	switch {
	case slices.Contains(c.path, ""):
		a.fail(emptyFieldName.errorf("the path %q has an empty component", path))
	case strings.Contains("."+path, ".$") || len(c.path) > maxDepth: // a positional part begins with $
		a.fail(notImplemented.errorf(
			"positional operators and paths with more than %d components are not supported: %.100s", maxDepth, path))
	case op == "$inc" && sortKey(operand)[0] != rankNumber: // the first byte of a sort key is the type
		a.fail(typeMismatch.errorf("$inc needs a number for %s", path))
	}
	if op != "$push" && op != "$addToSet" {
		return c
	}

	// For these two operators, convert the operand to an array of elements to add.
	if !isOperators(operand) {
		c.operand = bson.A{operand}
		return c
	}
	modifiers := operand.(bson.D)
	each, isArray := field(modifiers, "$each").(bson.A)
	if !isArray || len(modifiers) > 1 {
		a.fail(badValue.errorf("%s supports only $each, with an array", op))
	}
	c.operand = each
	return c
}

// apply returns an updated copy of old. inserts is true for an upsert that found no document. In
// that case, old has only the fields that the filter requires, and $setOnInsert applies.
//
// rewrites means that MongoDB writes the document and counts it as modified even if none of its
// bytes change. It does so for a non-empty replacement that doesn't begin with _id, for $inc on
// NaN, and for $unset of a null in an array.
func (u update) apply(old bson.D, inserts bool) (doc bson.D, rewrites bool, err error) {
	id := field(old, "_id")
	var e edit
	if u.replacement != nil {
		doc = withID(u.replacement, id)
		e.rewrites = len(u.replacement) > 0 && u.replacement[0].Key != "_id"
	} else {
		skipped := func(c change) bool { return c.op == "$setOnInsert" && !inserts }
		doc, err = e.document(old, slices.DeleteFunc(slices.Clone(u.changes), skipped), 0)
	}
	newID := field(doc, "_id")
	if err == nil && !is[missing](id) && (is[missing](newID) || sortKey(newID) != sortKey(id)) {
		err = immutableField.errorf("the update would change _id")
	}
	return doc, e.rewrites, err
}

// withID returns a document with _id as its first field. The document keeps its own _id if it has
// one. Otherwise, withID uses id, or a new ObjectID if id is missing{}.
func withID(doc bson.D, id any) bson.D {
	if own := field(doc, "_id"); own != (missing{}) {
		id = own
	} else if id == (missing{}) {
		id = bson.NewObjectID()
	}
	others := slices.DeleteFunc(slices.Clone(doc), func(e bson.E) bool { return e.Key == "_id" })
	return append(document("_id", id), others...)
}

// upsert returns the document to insert if no document matches f. It starts with an empty document,
// sets the fields for which f requires a single value, and applies the update. A replacement takes
// only the _id from f.
func (u update) upsert(f filter) (bson.D, error) {
	equalities := f.equalities
	if u.replacement != nil {
		equalities = slices.DeleteFunc(slices.Clone(equalities), func(e bson.E) bool { return e.Key != "_id" })
	}
	var args arguments
	setEqualities := args.update(document("$set", append(bson.D{}, equalities...)))
	if args.err != nil {
		return nil, notSingleValueField.errorf("the filter doesn't describe one document to insert: %v", args.err)
	}
	const inserts = true
	doc, _, err := setEqualities.apply(bson.D{}, inserts)
	if err == nil {
		doc, _, err = u.apply(doc, inserts)
	}
	return withID(doc, missing{}), err
}

// edit applies an update's changes to one document. Its methods take the changes whose first depth
// path components lead to a value, and copy that value once for all of them.
type edit struct {
	padded   int  // the nulls added to arrays
	rewrites bool // see update.apply
}

// value returns a changed copy of old, or missing{} if old is to be removed.
func (e *edit) value(old any, changes []change, depth int) (any, error) {
	if c := changes[0]; len(c.path) == depth { // changes don't overlap, so this is the only one
		number, _ := old.(float64)
		e.rewrites = e.rewrites || (c.op == "$inc" && math.IsNaN(number)) || (c.op == "$unset" && old == nil)
		return c.newValue(old)
	}
	if doc, isDoc := old.(bson.D); isDoc || (old == missing{} && slices.ContainsFunc(changes, creates)) {
		return e.document(doc, changes, depth)
	}

	// The value isn't a document, so a path can only continue with an array index.
	array, isArray := old.(bson.A)
	array = slices.Clone(array)
	for name, inner := range byComponent(changes, depth) {
		index, isIndex := arrayIndex(name)
		creating := slices.IndexFunc(inner, creates)
		var element any = missing{}
		switch {
		case isIndex && index < len(array):
			element = array[index]
		case creating < 0:
			continue // nothing to remove
		case !isArray || !isIndex:
			path := strings.Join(inner[creating].path, ".")
			return nil, pathNotViable.errorf("can't create field %s in path %s", name, path)
		case index > max(len(array), maxPadding):
			return nil, badValue.errorf("can't extend an array to index %d", index)
		default:
			if e.padded += index - len(array); e.padded > maxPadding {
				return nil, objectTooLarge.errorf("the update adds more than %d nulls to arrays", maxPadding)
			}
			array = append(array, make(bson.A, index+1-len(array))...)
		}
		element, err := e.value(element, inner, depth+1)
		if err != nil {
			return nil, err
		}
		if array[index] = element; element == (missing{}) {
			array[index] = nil // a removed element becomes null, so the others keep their indexes
		}
	}
	if !isArray {
		return old, nil
	}
	return array, nil
}

// document returns a changed copy of old. New fields are added at the end.
func (e *edit) document(old bson.D, changes []change, depth int) (_ bson.D, err error) {
	doc, fields := append(bson.D{}, old...), fieldIndex{}
	for name, inner := range byComponent(changes, depth) {
		i := fields.find(old, name)
		if i < 0 {
			i, doc = len(doc), append(doc, bson.E{Key: name, Value: missing{}})
		}
		if doc[i].Value, err = e.value(doc[i].Value, inner, depth+1); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(doc, func(e bson.E) bool { return e.Value == missing{} }), nil
}

// creates reports whether a change creates the documents and array elements that its path lacks.
func creates(c change) bool { return c.op != "$unset" }

// byComponent groups sorted changes by the path component at index depth.
func byComponent(changes []change, depth int) iter.Seq2[string, []change] {
	return func(yield func(string, []change) bool) {
		for start, end := 0, 0; start < len(changes); start = end {
			name := changes[start].path[depth]
			for end < len(changes) && changes[end].path[depth] == name {
				end++
			}
			if !yield(name, changes[start:end]) {
				return
			}
		}
	}
}

// newValue applies the operator to a field's old value. The argument and the result may be
// missing{}.
func (c change) newValue(old any) (any, error) {
	switch c.op {
	case "$unset":
		return missing{}, nil
	case "$inc":
		return c.add(old)
	case "$push", "$addToSet":
		array, isArray := old.(bson.A)
		if !isArray && old != (missing{}) {
			return nil, badValue.errorf("%s needs an array at %s", c.op, strings.Join(c.path, "."))
		}
		array = append(bson.A{}, array...)
		has := map[string]bool{}
		for _, element := range array {
			has[sortKey(element)] = true
		}
		for _, element := range c.operand.(bson.A) {
			if c.op == "$push" || !has[sortKey(element)] {
				array = append(array, element)
				has[sortKey(element)] = true
			}
		}
		return array, nil
	}
	return c.operand, nil
}

// add returns old plus the $inc operand. The sum has the wider of the two types, in the order
// int32, int64, float64. If the sum of two int32 values overflows, it becomes an int64.
func (c change) add(old any) (any, error) {
	if old == (missing{}) {
		return c.operand, nil
	}
	if sortKey(old)[0] != rankNumber {
		return nil, typeMismatch.errorf("$inc needs a number at %s", strings.Join(c.path, "."))
	}
	oldInt, _ := wholeNumber(old)
	operandInt, _ := wholeNumber(c.operand)
	sum := oldInt + operandInt
	switch {
	case is[float64](old) || is[float64](c.operand):
		return asFloat(old) + asFloat(c.operand), nil
	case cmp.Compare(sum, oldInt) != cmp.Compare(operandInt, 0):
		// The sum moved in the opposite direction to the operand's sign, so it wrapped around.
		return nil, badValue.errorf("$inc overflows at %s", strings.Join(c.path, "."))
	case is[int32](old) && is[int32](c.operand) && sum == int64(int32(sum)):
		return int32(sum), nil
	default:
		return sum, nil
	}
}

func asFloat(number any) float64 {
	if f, isFloat := number.(float64); isFloat {
		return f
	}
	n, _ := wholeNumber(number)
	return float64(n)
}
