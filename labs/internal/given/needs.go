// The names a stage needs: those that the reference solution uses and those that the stage's
// contracts link to.

package given

import (
	"errors"
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/starter"
)

// Name identifies a declaration in the module, or a member of one.
type Name struct {
	Dir    string // its package directory: "raft"
	Top    string // a function, type, constant or variable: "raftLog"
	Member string // a method or field of the type Top: "push"; or ""
}

// String returns the name as a student would write it: "raftLog.push".
func (n Name) String() string { return strings.TrimSuffix(n.Top+"."+n.Member, ".") }

// checked is a package from the reference, with its identifiers resolved.
type checked struct {
	*types.Package
	files []*ast.File
	uses  map[*ast.Ident]types.Object
}

// Import implements types.Importer. It rejects other modules, whose names never appear on a page.
func (c *Code) Import(importPath string) (*types.Package, error) {
	dir, ours := strings.CutPrefix(importPath, c.module+"/")
	if !ours {
		return nil, errors.New("not in this module")
	}
	p, err := c.check(dir)
	if err != nil {
		return nil, err
	}
	return p.Package, nil
}

// check type-checks a package from the reference, at most once.
func (c *Code) check(dir string) (*checked, error) {
	if p := c.checked[dir]; p != nil {
		return p, nil
	}
	files, err := c.parse(c.reference, dir)
	if err != nil {
		return nil, err
	}
	p := &checked{files: files, uses: map[*ast.Ident]types.Object{}}
	// Without the other modules, the checker reports many unknown names, but it still resolves
	// ours.
	config := types.Config{Importer: c, Error: func(error) {}, IgnoreFuncBodies: !c.hasExercises[dir]}
	p.Package, _ = config.Check(path.Join(c.module, dir), c.fset, files, &types.Info{Uses: p.uses})
	c.checked[dir] = p

	// The checker doesn't know which type a field belongs to, but the field's position tells us.
	for _, file := range files {
		for _, d := range file.Decls {
			for _, name := range namesOf(dir, d) {
				c.declaredAt[name.pos] = name.Name
			}
		}
	}
	return p, nil
}

// firstUses maps each name that a stage needs to the first function that needs it, as an index into
// the stage's Functions.
type firstUses map[Name]int

// add records that a function needs a name.
func (u firstUses) add(name Name, function int) {
	if first, ok := u[name]; !ok || function < first {
		u[name] = function
	}
}

func (u firstUses) has(name Name) bool {
	_, ok := u[name]
	return ok
}

// needs returns the names a stage needs. Some of them may be missing from the starter. A function
// needs what its contract links to, what it uses, and what its helpers use.
func (c *Code) needs(s course.Stage) (firstUses, error) {
	solution, err := starter.Solution(c.reference, s)
	if err != nil {
		return nil, err
	}
	for _, dir := range starter.Dirs(s) {
		if _, err := c.check(dir); err != nil {
			return nil, err
		}
	}
	helpers := slices.DeleteFunc(solution, func(d starter.Declaration) bool {
		return slices.Contains(s.Functions, d.Function)
	})

	needed := firstUses{}
	isReached := func(helper starter.Declaration) bool {
		names := namesOf(path.Dir(helper.File), c.find(helper.Function))
		return slices.ContainsFunc(names, func(name placedName) bool { return needed.has(name.Name) })
	}
	for i, f := range s.Functions {
		for _, name := range c.linked(f) {
			needed.add(name, i)
		}
		c.addUses(needed, f, i)
		for slices.ContainsFunc(helpers, isReached) {
			next := slices.IndexFunc(helpers, isReached)
			c.addUses(needed, helpers[next].Function, i)
			helpers = slices.Delete(helpers, next, next+1)
		}
	}
	// The solution never names these helpers: they are methods it calls through an interface.
	for _, helper := range helpers {
		c.addUses(needed, helper.Function, len(s.Functions)-1)
	}
	return needed, nil
}

// ReliedOn returns the names that a stage's solution relies on: those that the stage needs and the
// starter declares. Their order is unspecified.
func (c *Code) ReliedOn(s course.Stage) (names []Name, err error) {
	needed, err := c.needs(s)
	if err != nil {
		return nil, err
	}
	for name := range needed {
		isGiven, err := c.IsGiven(name)
		if err != nil {
			return nil, err
		}
		if isGiven {
			names = append(names, name)
		}
	}
	return names, nil
}

// IsGiven reports whether the starter declares a name.
func (c *Code) IsGiven(name Name) (bool, error) {
	if c.given[name.Dir] == nil {
		files, err := c.starterFiles(name.Dir)
		if err != nil {
			return false, err
		}
		c.given[name.Dir] = map[Name]bool{}
		for _, file := range files {
			for _, d := range file.Decls {
				for _, declared := range namesOf(name.Dir, d) {
					c.given[name.Dir][declared.Name] = true
				}
			}
		}
	}
	return c.given[name.Dir][name], nil
}

// addUses records that a function needs every name used in the declaration d. A variable or
// constant also needs its type or its element type.
func (c *Code) addUses(needed firstUses, d course.Function, function int) {
	uses := c.checked[path.Dir(d.File)].uses
	for node := range ast.Preorder(c.find(d)) {
		id, _ := node.(*ast.Ident)
		object := uses[id]
		if name, ok := c.nameOf(object); ok {
			needed.add(name, function)
		}
		variable, isVariable := object.(*types.Var)
		_, isConstant := object.(*types.Const)
		if isConstant || (isVariable && !variable.IsField()) {
			if name, ok := c.nameOf(elementType(object.Type())); ok {
				needed.add(name, function)
			}
		}
	}
}

// elementType returns the T in T, *T, []*T or map[K]T, or nil if T is not a named type.
func elementType(t types.Type) types.Object {
	switch t := t.(type) {
	case *types.Named:
		return t.Obj()
	case interface{ Elem() types.Type }:
		return elementType(t.Elem())
	}
	return nil
}

// nameOf returns an object's name. It returns false for local names and for names from other
// modules.
func (c *Code) nameOf(object types.Object) (Name, bool) {
	if object == nil || !object.Pos().IsValid() {
		return Name{}, false
	}
	name, ok := c.declaredAt[object.Pos()]
	return name, ok
}

// find returns the declaration of a function, type or group. Its package must already be
// type-checked.
func (c *Code) find(f course.Function) ast.Decl {
	for _, file := range c.checked[path.Dir(f.File)].files {
		for _, d := range file.Decls {
			for _, name := range namesOf("", d) {
				if name.String() == f.Name {
					return d
				}
			}
		}
	}
	panic("the starter and the type checker disagree about " + f.String())
}

// docLink matches a link in a doc comment, such as [raftLog.push] or [*raft.Ready]. It captures the
// name. It skips index expressions such as entries[i].
var docLink = regexp.MustCompile(`(?:^|[^\w\])])\[\*?([A-Za-z_][\w.]*)\]`)

// contract returns a function's doc comment. Its package must already be type-checked.
func (c *Code) contract(f course.Function) string { return c.find(f).(*ast.FuncDecl).Doc.Text() }

// linked returns the names in this module that a function's contract links to.
func (c *Code) linked(f course.Function) (names []Name) {
	from := c.checked[path.Dir(f.File)].Package
	for _, link := range docLink.FindAllStringSubmatch(c.contract(f), -1) {
		if name, ok := c.nameOf(resolve(from, strings.Split(link[1], "."))); ok {
			names = append(names, name)
		}
	}
	return names
}

// TypeOf returns the type of a function, method or field as written in the source, but without
// parameter names. For any other name, it returns "".
func (c *Code) TypeOf(name Name) (string, error) {
	p, err := c.check(name.Dir)
	if err != nil {
		return "", err
	}
	declares := func(id *ast.Ident) bool { return c.declaredAt[id.Pos()] == name }
	for _, file := range p.files {
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.FuncDecl:
				if declares(node.Name) {
					return typeText(node.Type), nil
				}
			case *ast.Field:
				if slices.ContainsFunc(node.Names, declares) {
					return typeText(node.Type), nil
				}
			}
		}
	}
	return "", nil
}

// typeText returns a type as text. A function type looks like "(engine.CF, []byte) ([]byte,
// error)".
func typeText(t ast.Expr) string {
	function, ok := t.(*ast.FuncType)
	if !ok {
		return types.ExprString(t)
	}
	list := func(parameters *ast.FieldList) string {
		return "(" + strings.Join(gofile.Types(parameters), ", ") + ")"
	}
	return list(function.Params) + " " + list(function.Results)
}

// resolve returns the object that a link's parts refer to, as seen from a package, or nil. The link
// may begin with an imported package and continue with fields and methods.
func resolve(from *types.Package, parts []string) types.Object {
	object := from.Scope().Lookup(parts[0])
	if object == nil {
		for _, imported := range from.Imports() {
			if imported.Name() == parts[0] && len(parts) > 1 {
				return resolve(imported, parts[1:])
			}
		}
		return nil
	}
	for _, member := range parts[1:] {
		const addressable = true
		if object, _, _ = types.LookupFieldOrMethod(object.Type(), addressable, from, member); object == nil {
			return nil
		}
	}
	return object
}

// placedName is a name with the position of the identifier that declares it.
type placedName struct {
	Name
	pos token.Pos
}

// namesOf returns the names that d declares, as [gofile.Names] does.
func namesOf(dir string, d ast.Decl) (names []placedName) {
	for _, id := range gofile.Names(d) {
		name := Name{Dir: dir, Top: id.Owner, Member: id.Name}
		if id.Owner == "" {
			name = Name{Dir: dir, Top: id.Name}
		}
		names = append(names, placedName{name, id.Pos()})
	}
	return names
}
