// Updates: a replacement for a document, or operators that change its fields.

package main

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// maxPadding bounds the index to which an update may extend an array, as in MongoDB.
const maxPadding = 1_500_000

var updateOperators = []string{"$set", "$setOnInsert", "$unset", "$inc", "$push", "$addToSet"}

// update is a compiled update.
type update struct {
	replacement bson.D // nil: it has operators
	changes     []change
}

// change is what an operator does to one path.
type change struct {
	op      string
	path    []string
	operand any
}

func compileUpdate(spec bson.D) (update, error) {
	if !isOperators(spec) {
		if slices.ContainsFunc(spec, func(e bson.E) bool { return strings.HasPrefix(e.Key, "$") }) {
			return update{}, dollarPrefixedField.errorf("a replacement can't have operators")
		}
		return update{replacement: append(bson.D{}, spec...)}, nil
	}
	var u update
	for _, op := range spec {
		fields, isDoc := op.Value.(bson.D)
		if !isDoc || !slices.Contains(updateOperators, op.Key) {
			return update{}, failedToParse.errorf("unknown or unsupported update operator, or an invalid operand: %s",
				op.Key)
		}
		for _, e := range fields {
			c, err := compileChange(op.Key, e.Key, e.Value)
			if err != nil {
				return update{}, err
			}
			u.changes = append(u.changes, c)
		}
	}
	// MongoDB adds fields in the order of their names. In this order a path is also followed by the
	// paths that it contains.
	slices.SortFunc(u.changes, func(a, b change) int { return slices.Compare(a.path, b.path) })
	for i := 1; i < len(u.changes); i++ {
		a, b := u.changes[i-1].path, u.changes[i].path
		if len(a) <= len(b) && slices.Equal(a, b[:len(a)]) {
			return update{}, conflictingUpdate.errorf("the update changes %s twice", strings.Join(b, "."))
		}
	}
	return u, nil
}

func compileChange(op, path string, operand any) (change, error) {
	c := change{op, strings.Split(path, "."), operand}
	switch {
	case slices.Contains(c.path, ""):
		return c, emptyFieldName.errorf("the path %q has an empty part", path)
	case strings.Contains("."+path, ".$") || len(c.path) > maxDepth:
		return c, notImplemented.errorf(
			"positional operators and paths of more than %d parts are not supported: %.100s", maxDepth, path)
	case op == "$inc" && sortKey(operand)[0] != rankNumber:
		return c, typeMismatch.errorf("$inc needs a number for %s", path)
	}
	if op != "$push" && op != "$addToSet" {
		return c, nil
	}

	// The operand of these two operators becomes the array of the elements to add.
	if !isOperators(operand) {
		c.operand = bson.A{operand}
		return c, nil
	}
	modifiers := operand.(bson.D)
	each, isArray := field(modifiers, "$each").(bson.A)
	if !isArray || len(modifiers) > 1 {
		return c, badValue.errorf("%s supports only $each, with an array", op)
	}
	c.operand = each
	return c, nil
}

// apply returns the updated document. old is not changed. If the update inserts a document, old has
// the fields that the filter requires.
func (u update) apply(old bson.D, inserts bool) (bson.D, error) {
	id := field(old, "_id")
	var value any = old
	if u.replacement != nil {
		value = withID(u.replacement, id)
	}
	for _, c := range u.changes {
		if c.op == "$setOnInsert" && !inserts {
			continue
		}
		var err error
		if value, err = c.apply(value, c.path); err != nil {
			return nil, err
		}
	}
	doc := value.(bson.D)
	newID := field(doc, "_id")
	hadID := id != missing{}
	if hadID && (newID == missing{} || sortKey(newID) != sortKey(id)) {
		return nil, immutableField.errorf("the update would change _id")
	}
	return withID(doc, missing{}), nil
}

// withID returns a document with _id as its first field. The document keeps its own _id. If it has
// none, it gets the argument id. If id is missing, too, it gets a new ObjectID.
func withID(doc bson.D, id any) bson.D {
	if own := field(doc, "_id"); own != (missing{}) {
		id = own
	} else if id == (missing{}) {
		id = bson.NewObjectID()
	}
	others := slices.DeleteFunc(slices.Clone(doc), func(e bson.E) bool { return e.Key == "_id" })
	return append(document("_id", id), others...)
}

// upsert returns the document to insert if none matches a filter.
func (u update) upsert(f filter) (bson.D, error) {
	equalities := f.equalities
	if u.replacement != nil {
		equalities = slices.DeleteFunc(slices.Clone(equalities), func(e bson.E) bool { return e.Key != "_id" })
	}
	seed, err := compileUpdate(document("$set", append(bson.D{}, equalities...)))
	if err != nil {
		return nil, notSingleValueField.errorf("the filter doesn't describe one document to insert: %v", err)
	}
	var doc any = bson.D{}
	for _, c := range seed.changes {
		if doc, err = c.apply(doc, c.path); err != nil {
			return nil, err
		}
	}
	return u.apply(doc.(bson.D), true)
}

// apply returns a copy of value with the change at a path. The result is missing if the value is to
// be removed.
func (c change) apply(value any, path []string) (any, error) {
	if len(path) == 0 {
		return c.newValue(value)
	}
	if value == (missing{}) && c.op != "$unset" {
		value = bson.D{}
	}
	if doc, isDoc := value.(bson.D); isDoc {
		inner, err := c.apply(field(doc, path[0]), path[1:])
		return withField(doc, path[0], inner), err
	}
	array, isArray := value.(bson.A)
	index, isIndex := arrayIndex(path[0])
	switch {
	case c.op == "$unset" && (!isIndex || index >= len(array)):
		return value, nil
	case !isArray || !isIndex:
		return nil, pathNotViable.errorf("can't create field %s of %s", path[0], strings.Join(c.path, "."))
	case index > max(len(array), maxPadding):
		return nil, badValue.errorf("can't extend an array to index %d", index)
	}
	var inner any = missing{}
	if index < len(array) {
		inner = array[index]
	}
	inner, err := c.apply(inner, path[1:])
	if inner == (missing{}) {
		inner = nil // a removed element becomes null, so the others keep their indexes
	}
	padding := make(bson.A, max(index+1-len(array), 0))
	array = slices.Concat(array, padding)
	array[index] = inner
	return array, err
}

// withField returns a copy of a document in which a field is changed, added or removed.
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

// add returns the sum of $inc. It has the wider of the two types, and 64 bits if 32 are too few.
func (c change) add(old any) (any, error) {
	if old == (missing{}) {
		return c.operand, nil
	}
	if sortKey(old)[0] != rankNumber {
		return nil, typeMismatch.errorf("$inc needs a number at %s", strings.Join(c.path, "."))
	}
	a, _ := wholeNumber(old)
	b, _ := wholeNumber(c.operand)
	x, oldIsFloat := old.(float64)
	y, operandIsFloat := c.operand.(float64)
	_, oldIsInt32 := old.(int32)
	_, operandIsInt32 := c.operand.(int32)
	switch sum := a + b; {
	case oldIsFloat && operandIsFloat:
		return x + y, nil
	case oldIsFloat:
		return x + float64(b), nil
	case operandIsFloat:
		return float64(a) + y, nil
	case cmp.Compare(sum, a) != cmp.Compare(b, 0): // the sum has wrapped around
		return nil, badValue.errorf("$inc overflows at %s", strings.Join(c.path, "."))
	case oldIsInt32 && operandIsInt32 && math.MinInt32 <= sum && sum <= math.MaxInt32:
		return int32(sum), nil
	default:
		return sum, nil
	}
}
