// A package's exported API, as text that can be compared.

package typecheck

import (
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// changedExport compares two versions of a package. It returns the first exported name that is
// missing from the newer version or whose type has changed, or "" if there is none.
func changedExport(before, after *types.Package) string {
	old, now := exports(before), exports(after)
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if now[name] != old[name] {
			return name
		}
	}
	return ""
}

// exports returns the type of each exported name: "Open", or "Log.Close" for a method or field.
func exports(pkg *types.Package) map[string]string {
	all := map[string]string{}
	add := func(prefix string, object types.Object) {
		if object.Exported() {
			all[prefix+object.Name()] = TypeText(object.Type())
		}
	}
	for _, name := range pkg.Scope().Names() {
		object := pkg.Scope().Lookup(name)
		add("", object)

		// An exported type also exports its methods and fields.
		named, isNamed := object.Type().(*types.Named)
		declaresType := isNamed && named.Obj() == object // not an alias or a value of a named type
		if !declaresType || !object.Exported() {
			continue
		}
		for method := range named.Methods() {
			add(name+".", method)
		}
		if fields, ok := named.Underlying().(*types.Struct); ok {
			for field := range fields.Fields() {
				add(name+".", field)
			}
		} else {
			all[name] = TypeText(named.Underlying())
		}
	}
	return all
}

// TypeText returns a type as text, with full import paths. For a function, it omits the receiver
// and the parameter names, because callers don't depend on them.
func TypeText(t types.Type) string {
	function, ok := t.(*types.Signature)
	if !ok {
		return strings.ReplaceAll(t.String(), "interface{}", "any") // export data may use either
	}
	list := func(tuple *types.Tuple) (texts []string) {
		for v := range tuple.Variables() {
			texts = append(texts, TypeText(v.Type()))
		}
		return texts
	}
	return fmt.Sprintf("func%v %v variadic=%t", list(function.Params()), list(function.Results()), function.Variadic())
}
