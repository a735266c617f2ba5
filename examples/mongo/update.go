// Updates: either a replacement document or operators that change a document's fields.

package main

import (
	"cmp"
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
func (u update) apply(old bson.D, inserts bool) (bson.D, error) {
	id := field(old, "_id")
	doc := old
	if u.replacement != nil {
		doc = withID(u.replacement, id)
	}
	padded := 0
	for _, c := range u.changes {
		if c.op == "$setOnInsert" && !inserts {
			continue
		}
		value, err := c.apply(doc, c.path, &padded)
		if err != nil {
			return nil, err
		}
		doc = value.(bson.D)
	}
	if newID := field(doc, "_id"); !is[missing](id) && (is[missing](newID) || sortKey(newID) != sortKey(id)) {
		return nil, immutableField.errorf("the update would change _id")
	}
	return doc, nil
}

// rewrites reports whether MongoDB writes doc and counts it as modified even though u doesn't
// change any of its bytes, which the caller has already checked. MongoDB does so for a non-empty
// replacement that doesn't begin with _id, for $inc on NaN, and for $unset of a null in an array.
func (u update) rewrites(doc bson.D) bool {
	if len(u.replacement) > 0 {
		return u.replacement[0].Key != "_id"
	}
	return slices.ContainsFunc(u.changes, func(c change) bool {
		old := c.oldValue(doc)
		number, _ := old.(float64)
		incrementsNaN := c.op == "$inc" && math.IsNaN(number)
		unsetsNull := c.op == "$unset" && old == nil // outside an array, $unset would have changed doc
		return incrementsNaN || unsetsNull
	})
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
	doc, err := setEqualities.apply(bson.D{}, inserts)
	if err == nil {
		doc, err = u.apply(doc, inserts)
	}
	return withID(doc, missing{}), err
}

// apply returns a copy of value with the change made at path, which is the part of c.path that
// leads from value to the target. It returns missing{} if value itself is to be removed. padded
// counts the nulls that the whole update has added to arrays.
func (c change) apply(value any, path []string, padded *int) (any, error) {
	if len(path) == 0 {
		return c.newValue(value)
	}
	if value == (missing{}) && c.op != "$unset" {
		value = bson.D{} // create the intermediate documents
	}
	if doc, isDoc := value.(bson.D); isDoc {
		inner, err := c.apply(field(doc, path[0]), path[1:], padded)
		return withField(doc, path[0], inner), err
	}

	// The value isn't a document, so the path can only continue with an array index.
	array, isArray := value.(bson.A)
	index, isIndex := arrayIndex(path[0])
	switch {
	case c.op == "$unset" && (!isIndex || index >= len(array)):
		return value, nil // nothing to remove
	case !isArray || !isIndex:
		return nil, pathNotViable.errorf("can't create field %s in path %s", path[0], strings.Join(c.path, "."))
	case index > max(len(array), maxPadding):
		return nil, badValue.errorf("can't extend an array to index %d", index)
	}
	*padded += max(index-len(array), 0)
	if *padded > maxPadding {
		return nil, objectTooLarge.errorf("the update adds more than %d nulls to arrays", maxPadding)
	}
	var old any = missing{}
	if index < len(array) {
		old = array[index]
	}
	inner, err := c.apply(old, path[1:], padded)
	if inner == (missing{}) {
		inner = nil // a removed element becomes null, so the others keep their indexes
	}
	padding := make(bson.A, max(index+1-len(array), 0)) // nulls that extend the array up to index
	array = slices.Concat(array, padding)
	array[index] = inner
	return array, err
}

// withField returns a copy of doc with the named field set to value. A new field is added at the
// end. A value of missing{} removes the field.
func withField(doc bson.D, name string, value any) bson.D {
	doc = append(bson.D{}, doc...)
	i := slices.IndexFunc(doc, func(e bson.E) bool { return e.Key == name })
	if i < 0 {
		i = len(doc)
		doc = append(doc, bson.E{Key: name})
	}
	if value == (missing{}) {
		return slices.Delete(doc, i, i+1)
	}
	doc[i].Value = value
	return doc
}

// oldValue returns the value at c.path in doc, or missing{}.
func (c change) oldValue(doc bson.D) any {
	var value any = doc
	for _, part := range c.path {
		array, _ := value.(bson.A)
		if index, isIndex := arrayIndex(part); isIndex && index < len(array) {
			value = array[index]
		} else {
			inner, _ := value.(bson.D)
			value = field(inner, part)
		}
	}
	return value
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
