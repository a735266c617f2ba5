// The identifiers of one name, and what each of them means to the type checker.

package xref

import (
	"bytes"
	"context"
	"go/ast"
	"go/types"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/go/types/typeutil"

	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/typecheck"
)

// function identifies a function or a method. The zero value stands for any other object.
type function struct {
	importPath, packageName string
	receiver                string // the name of its type, or ""
	name                    string
	signature               string // see typecheck.TypeText
	ofInterface             bool   // the function is a method of an interface
}

// functionOf returns the function that an object is, or the zero value if it is no function.
func functionOf(object types.Object) function {
	f, ok := object.(*types.Func)
	if !ok || f.Pkg() == nil {
		return function{}
	}
	f = f.Origin() // all instances of a generic function are the same function
	result := function{
		importPath: f.Pkg().Path(), packageName: f.Pkg().Name(), name: f.Name(),
		signature: typecheck.TypeText(f.Type()),
	}
	if receiver := f.Signature().Recv(); receiver != nil {
		t := types.Unalias(receiver.Type())
		if pointer, ok := t.(*types.Pointer); ok {
			t = types.Unalias(pointer.Elem())
		}
		result.receiver = "interface" // stays only for a method of an interface without a name
		result.ofInterface = types.IsInterface(t)
		if named, ok := t.(*types.Named); ok {
			result.receiver = named.Obj().Name()
		}
	}
	return result
}

// String returns a name such as "tinykv/raft.raftLog.push".
func (f function) String() string {
	if f.receiver == "" {
		return f.importPath + "." + f.name
	}
	return f.importPath + "." + f.receiver + "." + f.name
}

// use is an identifier in a Go file, or in a changed version of that file.
type use struct {
	file     string
	text     []byte // the content of that version
	offset   int
	function function // what the identifier names
	declares bool     // the identifier is the name in a declaration
	methods  []string // if function is a method: the names of all methods of its receiver
}

func newUse(file string, text []byte, offset int, object types.Object) use {
	u := use{file: file, text: text, offset: offset, function: functionOf(object)}
	if u.function.receiver == "" {
		return u
	}
	receiver := object.(*types.Func).Signature().Recv().Type()
	for _, method := range typeutil.IntuitiveMethodSet(receiver, nil) {
		u.methods = append(u.methods, method.Obj().Name())
	}
	return u
}

// implements reports whether the argument names a method of an interface, and u seems to implement
// that method: both have the same signature, and u's type has methods with all the names that the
// interface has. The types themselves can't be compared, because a package is loaded twice, with
// and without its tests, and each load has types of its own.
func (u use) implements(other use) bool {
	f, g := u.function, other.function
	visible := ast.IsExported(f.name) || f.importPath == g.importPath
	lacks := func(method string) bool { return !slices.Contains(u.methods, method) }
	return g.ofInterface && visible && f.signature == g.signature && !slices.ContainsFunc(other.methods, lacks)
}

// usesInTree returns the identifiers that have the given name. It searches all Go files, tests and
// nested modules included. It is an error if a package that it loads doesn't compile.
func (t Tree) usesInTree(ctx context.Context, name string) ([]use, error) {
	dirs, uses := survey(name, t.Files)
	loaded, err := loadPackages(ctx, t.Root, byModule(dirs, t.Files), nil)
	if err != nil {
		return nil, err
	}
	for _, p := range loaded {
		const declaration, reference = true, false
		add := func(objects map[*ast.Ident]types.Object, declares bool) {
			for id, object := range objects {
				if id.Name != name {
					continue
				}
				at := p.Fset.Position(id.Pos())
				file := filepath.ToSlash(strings.TrimPrefix(at.Filename, t.Root+string(filepath.Separator)))
				if t.Files.Has(file) { // false for the generated main file of a test
					u := newUse(file, t.Files[file], at.Offset, object)
					u.declares = declares
					uses = append(uses, u)
				}
			}
		}
		add(p.TypesInfo.Defs, declaration)
		add(p.TypesInfo.Uses, reference)
	}
	return uses, nil
}

// loadPackages type-checks packages and their tests. patterns is a result of byModule.
func loadPackages(ctx context.Context, root string, patterns map[string][]string, changes overlay.Files,
) (all []*packages.Package, _ error) {
	changed := map[string][]byte{}
	for file, text := range changes {
		changed[filepath.Join(root, file)] = text
	}
	for _, module := range slices.Sorted(maps.Keys(patterns)) {
		config := &packages.Config{
			Context: ctx, Dir: filepath.Join(root, module), BuildFlags: []string{"-trimpath"},
			Tests: true, Overlay: changed, Mode: packages.LoadSyntax,
		}
		loaded, err := packages.Load(config, patterns[module]...)
		if err != nil {
			return nil, err
		}
		for _, p := range loaded {
			if len(p.Errors) > 0 {
				return nil, p.Errors[0]
			}
		}
		all = append(all, loaded...)
	}
	return all, nil
}

// compile returns an error if a package with changed files doesn't compile.
func (t Tree) compile(ctx context.Context, changes overlay.Files) error {
	var dirs []string
	for _, file := range changes.Paths() {
		if path.Ext(file) == ".go" && !strings.Contains(file, "/testdata/") {
			dirs = append(dirs, path.Dir(file))
		}
	}
	_, err := loadPackages(ctx, t.Root, byModule(dirs, t.Files), changes)
	return err
}

// survey finds the identifiers that have the given name. It doesn't use the type checker, because
// loading packages is slow. Its first result has the directories in which such an identifier may
// name a function; the caller must type-check them. Its second result has the identifiers in all
// other directories, which name no function.
func survey(name string, files overlay.Files) (dirs []string, others []use) {
	// declaration matches text that may declare a function of this name: "func push(", a method
	// ") push(", or a method of an interface. "[" in place of "(" begins type parameters.
	declaration := regexp.MustCompile(`(?m)(^func |\) |^\s+|interface\{ )` + name + `[([]`)
	var uses []use
	for _, file := range files.Paths() {
		text := files[file]
		if path.Ext(file) != ".go" || strings.Contains(file, "/testdata/") || !bytes.Contains(text, []byte(name)) {
			continue
		}
		for _, p := range goPassages(text) {
			if p.kind == identifier && p.text == name {
				uses = append(uses, use{file: file, text: text, offset: p.offset})
			}
		}
		hasIdentifier := len(uses) > 0 && uses[len(uses)-1].file == file
		// Any package may use an exported function. A private one is used only where it's declared.
		if hasIdentifier && (ast.IsExported(name) || declaration.Match(text)) {
			dirs = append(dirs, path.Dir(file))
		}
	}
	return dirs, slices.DeleteFunc(uses, func(u use) bool { return slices.Contains(dirs, path.Dir(u.file)) })
}

// byModule groups directories by the directory of their module. It turns each directory into a
// pattern for the go command, such as "./raft/", relative to that module.
func byModule(dirs []string, files overlay.Files) map[string][]string {
	patterns := map[string][]string{}
	for _, dir := range dirs {
		module := dir
		for module != "." && !files.Has(module+"/go.mod") {
			module = path.Dir(module)
		}
		patterns[module] = append(patterns[module], "./"+strings.TrimPrefix(dir+"/", module+"/"))
	}
	return patterns
}

// usesInPrograms is like usesInTree for the changed versions of files: the versions in mutants,
// variants, known bugs and starters.
func (t Tree) usesInPrograms(ctx context.Context, name string) (uses []use, err error) {
	module, err := typecheck.Load(ctx, t.Root, t.Files)
	if err != nil {
		return nil, err
	}
	programs, _ := t.programs() // Check reports the programs that are broken
	for _, p := range programs {
		hasName := func(text []byte) bool { return bytes.Contains(text, []byte(name)) }
		texts := slices.Collect(maps.Values(p.changes))
		if !slices.ContainsFunc(texts, hasName) {
			continue
		}
		_ = module.Check(p.changes, func(file string, offset int, object types.Object) {
			if object.Name() == name {
				uses = append(uses, newUse(file, p.changes[file], offset, object))
			}
		})
	}
	return uses, nil
}
