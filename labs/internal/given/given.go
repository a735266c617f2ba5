// Code and Page: which of the starter's declarations appear on a page, and in what order.

package given

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

const (
	// fewMethods is the most methods a type can have and still be shown with all of them.
	fewMethods = 5
	// fewMembers is the same limit for a struct's fields and a type's constants. A type with more
	// serves many stages, so showing only the needed ones doesn't give the design away.
	fewMembers = 8
)

// Code holds a course's code. It is not safe for concurrent use.
type Code struct {
	reference    overlay.Files
	starter      overlay.Files // has stubs for all stages
	table        []course.Stage
	module       string
	hasExercises map[string]bool // by directory
	fset         *token.FileSet

	// These are populated on demand.
	checked    map[string]*checked      // the reference's packages, by directory
	declaredAt map[token.Pos]Name       // the names declared in those packages
	given      map[string]map[Name]bool // the names in the starter, by directory
	parsed     map[string][]*ast.File   // the starter's files, by directory
	pages      []Page                   // the pages for the first stages in the table
	firstShown map[Name]string          // the first of those stages to show each name
}

// Load prepares a course's pages. An error indicates a mistake in the table or the reference.
func Load(reference overlay.Files, table []course.Stage) (*Code, error) {
	stubs, err := starter.Stubs(reference, table...)
	if err != nil {
		return nil, err
	}
	c := &Code{
		reference: reference, starter: stubs.Over(reference), module: modfile.ModulePath(reference["go.mod"]),
		table: table, firstShown: map[Name]string{}, parsed: map[string][]*ast.File{},
		hasExercises: map[string]bool{}, fset: token.NewFileSet(),
		checked: map[string]*checked{}, declaredAt: map[token.Pos]Name{}, given: map[string]map[Name]bool{},
	}
	for _, dir := range starter.Dirs(table...) {
		c.hasExercises[dir] = true
	}
	return c, nil
}

// Page is the provided code for a stage.
type Page struct {
	Stage    course.Stage
	Sections []Section // in the order of the stage's functions
}

// Section holds the declarations that a function is the first to need.
type Section struct {
	Functions []course.Function // that function and the following ones that need nothing new
	Groups    []Group           // by package (the student's own first), then by name
}

// Group is a type with its constants and methods, a package's remaining declarations, or a
// package's rules.
type Group struct {
	Dir          string
	Title        string // the type's name, otherTitle or rulesTitle
	Declarations []Declaration
}

// Titles for the groups that have no type.
const (
	otherTitle = "Functions and values"
	rulesTitle = "Rules"
)

// Declaration is a type, a function without its body, a group of constants or variables, or a rule.
type Declaration struct {
	File      string
	FirstLine string // of the code in File, after the doc comment; "" for a rule
	Text      string // Go source, including the doc comment

	function int // index of the first function in the stage that needs the declaration
}

// Page returns the page for a stage. It builds the earlier stages' pages first, because a page
// omits some of what they have already shown.
func (c *Code) Page(s course.Stage) (Page, error) {
	i := slices.IndexFunc(c.table, func(other course.Stage) bool { return other.ID == s.ID })
	if i < 0 {
		return Page{}, fmt.Errorf("the course has no stage %s", s.ID)
	}
	for len(c.pages) <= i {
		page, err := c.nextPage()
		if err != nil {
			return Page{}, err
		}
		c.pages = append(c.pages, page)
	}
	return c.pages[i], nil
}

// nextPage returns the page for the first stage that isn't in c.pages yet.
func (c *Code) nextPage() (Page, error) {
	s := c.table[len(c.pages)]
	needed, err := c.needs(s)
	if err != nil {
		return Page{}, fmt.Errorf("find the provided code for stage %s: %w", s.ID, err)
	}
	used := maps.Clone(needed)
	c.addEmbedded(needed)

	others := map[string]bool{}
	for name := range needed {
		others[name.Dir] = true
	}
	own := starter.Dirs(s)
	maps.DeleteFunc(others, func(dir string, _ bool) bool { return slices.Contains(own, dir) })

	var groups []Group
	for _, dir := range slices.Concat(own, slices.Sorted(maps.Keys(others))) {
		files, err := c.starterFiles(dir)
		if err != nil {
			return Page{}, fmt.Errorf("read the provided code for stage %s: %w", s.ID, err)
		}
		selection := selection{Code: c, stage: s, dir: dir, isOwn: !others[dir], used: used, needed: needed}
		if selection.isOwn {
			groups = append(groups, Group{Dir: dir, Title: rulesTitle, Declarations: selection.citedRules()})
		}
		groups = append(groups, selection.groups(files)...)
	}
	return Page{Stage: s, Sections: sections(s, groups)}, nil
}

// sections divides a stage's groups among its functions.
func sections(s course.Stage, groups []Group) (all []Section) {
	for i, f := range s.Functions {
		var needed []Group
		for _, g := range groups {
			isForOther := func(d Declaration) bool { return d.function != i }
			g.Declarations = slices.DeleteFunc(slices.Clone(g.Declarations), isForOther)
			if len(g.Declarations) > 0 {
				needed = append(needed, g)
			}
		}
		if len(needed) > 0 || i == 0 {
			all = append(all, Section{Groups: needed})
		}
		last := &all[len(all)-1]
		last.Functions = append(last.Functions, f)
	}
	return all
}

// addEmbedded adds the type that owns each needed member, and the types that a needed struct
// embeds.
func (c *Code) addEmbedded(needed firstUses) {
	var addType func(name Name, function int)
	addType = func(name Name, function int) {
		needed.add(name, function)
		fields, ok := c.checked[name.Dir].Scope().Lookup(name.Top).Type().Underlying().(*types.Struct)
		if !ok {
			return
		}
		for field := range fields.Fields() {
			if embedded, ours := c.nameOf(elementType(field.Type())); ours && field.Embedded() {
				addType(embedded, function)
			}
		}
	}
	for name, function := range maps.Clone(needed) {
		addType(Name{Dir: name.Dir, Top: name.Top}, function)
	}
}

// starterFiles returns the files in a starter package. It parses them only once.
func (c *Code) starterFiles(dir string) (files []*ast.File, err error) {
	if c.parsed[dir] == nil {
		c.parsed[dir], err = c.parse(c.starter, dir)
	}
	return c.parsed[dir], err
}

// parse returns a package's files, excluding its tests.
func (c *Code) parse(tree overlay.Files, dir string) (files []*ast.File, err error) {
	for _, name := range tree.Dir(dir).Paths() {
		if !gofile.IsSource(name) {
			continue
		}
		name = path.Join(dir, name)
		file, err := parser.ParseFile(c.fset, name, tree[name], parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

// selection chooses which declarations from one package go on a page.
type selection struct {
	*Code
	stage course.Stage
	dir   string
	isOwn bool // the student writes code in this package and so can use its unexported names

	used   firstUses // the names in the solution and the contracts
	needed firstUses // those names plus the types they belong to
}

// groups returns the declarations chosen from files. Within a group, the type comes first, then its
// constants, then its methods.
func (s selection) groups(files []*ast.File) []Group {
	var typeDecls, values []*ast.GenDecl
	functions := map[string][]*ast.FuncDecl{} // by receiver type, or ""
	for _, file := range files {
		for _, d := range file.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				functions[gofile.Receiver(d)] = append(functions[gofile.Receiver(d)], d)
			case *ast.GenDecl:
				if d.Tok == token.TYPE {
					typeDecls = append(typeDecls, d)
				} else {
					values = append(values, d)
				}
			}
		}
	}

	byType := map[string][]Declaration{}
	add := func(owner string, d Declaration, function int) {
		d.function = function
		byType[owner] = append(byType[owner], d)
	}
	for _, d := range typeDecls {
		for _, spec := range d.Specs {
			spec := spec.(*ast.TypeSpec)
			name := spec.Name.Name
			if function, ok := s.needed[Name{Dir: s.dir, Top: name}]; ok {
				add(name, s.typeDeclaration(d, spec, functions[name]), function)
			}
		}
	}
	for _, d := range values {
		owner := typeOfConstants(d)
		if byType[owner] == nil {
			owner = ""
		}
		isNewEnum := owner != "" && s.earlierStage(owner, "") == "" && len(d.Specs) <= fewMembers
		function, isNeeded := s.firstUse(d)
		switch {
		case isNewEnum:
			add(owner, s.declaration(d.Doc, d.Pos(), d.End()), byType[owner][0].function)
		case isNeeded:
			add(owner, s.neededValues(d), function)
		}
	}
	for owner, all := range functions {
		if owner != "" && byType[owner] == nil {
			continue
		}
		// Source order often matches call order, which would give the solution away.
		chosen := s.chosen(owner, all)
		slices.SortFunc(chosen, func(a, b *ast.FuncDecl) int { return compareNames(a.Name.Name, b.Name.Name) })
		for _, f := range chosen {
			function, isNeeded := s.firstUse(f)
			if !isNeeded { // the method is an alternative to the needed ones, so it goes with the first
				for _, other := range chosen {
					first, _ := s.firstUse(other)
					function = min(function, first)
				}
			}
			add(owner, s.declaration(f.Doc, f.Pos(), f.Type.End()), function)
		}
	}

	const afterAllNames = "~"
	owners := slices.SortedFunc(maps.Keys(byType), func(a, b string) int {
		return compareNames(cmp.Or(a, afterAllNames), cmp.Or(b, afterAllNames))
	})
	var groups []Group
	for _, owner := range owners {
		groups = append(groups, Group{Dir: s.dir, Title: cmp.Or(owner, otherTitle), Declarations: byType[owner]})
	}
	return groups
}

// compareNames compares names in dictionary order.
func compareNames(a, b string) int {
	return cmp.Or(cmp.Compare(strings.ToLower(a), strings.ToLower(b)), cmp.Compare(a, b))
}

func (s selection) needs(top, member string) bool {
	return s.needed.has(Name{Dir: s.dir, Top: top, Member: member})
}

// firstUse returns the first function that needs a name declared by d. If none does, the index is
// past the last function.
func (s selection) firstUse(d ast.Decl) (function int, isNeeded bool) {
	function = len(s.stage.Functions)
	for _, name := range namesOf(s.dir, d) {
		if first, ok := s.needed[name.Name]; ok {
			function = min(function, first)
		}
	}
	return function, function < len(s.stage.Functions)
}

// markShown records that the page shows a type or one of its members.
func (s selection) markShown(top, member string) {
	name := Name{Dir: s.dir, Top: top, Member: member}
	s.firstShown[name] = cmp.Or(s.firstShown[name], s.stage.ID)
}

// earlierStage returns the ID of the first stage whose page shows a type or member. It returns ""
// if no earlier stage has shown that name.
func (s selection) earlierStage(top, member string) string {
	if id := s.firstShown[Name{Dir: s.dir, Top: top, Member: member}]; id != s.stage.ID {
		return id
	}
	return ""
}

// canUse reports whether the student's code can use a name from this package.
func (s selection) canUse(id *ast.Ident) bool { return s.isOwn || id.IsExported() }

// chosen returns the methods of a type that appear on the page. If owner is "", it returns
// functions instead.
func (s selection) chosen(owner string, all []*ast.FuncDecl) []*ast.FuncDecl {
	usable := slices.DeleteFunc(slices.Clone(all), func(f *ast.FuncDecl) bool {
		self := course.Function{File: s.fset.Position(f.Pos()).Filename, Name: namesOf(s.dir, f)[0].String()}
		isContract := slices.Contains(s.stage.Functions, self) && !s.isCalledEarly(f, self)
		formats := owner != "" && (f.Name.Name == "String" || f.Name.Name == "Error")
		return isContract || formats || !s.canUse(f.Name)
	})
	isNeeded := func(f *ast.FuncDecl) bool { return s.needed.has(namesOf(s.dir, f)[0].Name) }
	isNewType := owner != "" && s.earlierStage(owner, "") == ""
	showsAll := isNewType && len(usable) <= fewMethods && slices.ContainsFunc(usable, isNeeded)
	return slices.DeleteFunc(usable, func(f *ast.FuncDecl) bool {
		isShown := isNeeded(f) || (showsAll && f.Doc != nil)
		return !isShown
	})
}

// isCalledEarly reports whether the student must call the exercise f before opening its file: an
// earlier function in the stage needs f, and none of the stage's functions up to that point is in
// that file.
func (s selection) isCalledEarly(f *ast.FuncDecl, self course.Function) bool {
	caller, isNeeded := s.firstUse(f)
	opened := slices.IndexFunc(s.stage.Functions, func(other course.Function) bool { return other.File == self.File })
	return isNeeded && caller < opened
}

// typeOfConstants returns the type of a group of constants if its first line names a type from the
// same package. Otherwise it returns "".
func typeOfConstants(d *ast.GenDecl) string {
	if d.Tok == token.CONST && len(d.Specs) > 0 {
		if id, ok := d.Specs[0].(*ast.ValueSpec).Type.(*ast.Ident); ok {
			return id.Name
		}
	}
	return ""
}
