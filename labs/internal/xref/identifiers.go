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
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"

	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/typecheck"
)

// function identifies a function or a method. The zero value stands for any other object.
type function struct {
	importPath, packageName string
	receiver                string // the name of its type, or ""
	name                    string
	signature               string
	ofInterface             bool
}

func functionOf(object types.Object) function {
	f, ok := object.(*types.Func)
	if !ok || f.Pkg() == nil {
		return function{}
	}
	f = f.Origin()
	result := function{
		importPath: f.Pkg().Path(), packageName: f.Pkg().Name(), name: f.Name(),
		signature: typecheck.TypeText(f.Type()),
	}
	if receiver := f.Signature().Recv(); receiver != nil {
		t := types.Unalias(receiver.Type())
		if pointer, ok := t.(*types.Pointer); ok {
			t = types.Unalias(pointer.Elem())
		}
		result.receiver, result.ofInterface = "interface", types.IsInterface(t)
		if named, ok := t.(*types.Named); ok {
			result.receiver = named.Obj().Name()
		}
	}
	return result
}

// String returns a name such as "tinykv/raft.raftLog.last".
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
	function function
	declares bool
}

// usesInTree returns the identifiers with a name in the Go files, tests and nested modules
// included, after changes are laid over them. It is an error if one of their packages doesn't compile.
func (t Tree) usesInTree(ctx context.Context, name string, changes overlay.Files) (uses []use, err error) {
	root, err := filepath.Abs(t.Root)
	if err != nil {
		return nil, err
	}
	files := changes.Over(t.Files)
	loaded, err := loadPackages(ctx, root, packagesWith(name, files), changes)
	if err != nil {
		return nil, err
	}
	for _, p := range loaded {
		add := func(objects map[*ast.Ident]types.Object, declares bool) {
			for id, object := range objects {
				if id.Name != name {
					continue
				}
				at := p.Fset.Position(id.Pos())
				file := filepath.ToSlash(strings.TrimPrefix(at.Filename, root+string(filepath.Separator)))
				if files.Has(file) { // the go command generates the main file of a test
					uses = append(uses, use{file, files[file], at.Offset, functionOf(object), declares})
				}
			}
		}
		add(p.TypesInfo.Defs, true)
		add(p.TypesInfo.Uses, false)
	}
	return uses, nil
}

// loadPackages type-checks packages and their tests. byModule is a result of packagesWith.
func loadPackages(ctx context.Context, root string, byModule map[string][]string, changes overlay.Files,
) (all []*packages.Package, _ error) {
	changed := map[string][]byte{}
	for file, text := range changes {
		changed[filepath.Join(root, file)] = text
	}
	for _, module := range slices.Sorted(maps.Keys(byModule)) {
		config := &packages.Config{
			Context: ctx, Dir: filepath.Join(root, module), BuildFlags: []string{"-trimpath"},
			Tests: true, Overlay: changed, Mode: packages.LoadSyntax,
		}
		loaded, err := packages.Load(config, byModule[module]...)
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

// packagesWith returns the packages that have an identifier, by the directory of their module.
func packagesWith(name string, files overlay.Files) map[string][]string {
	byModule := map[string][]string{}
	for _, file := range files.Paths() {
		isName := func(p passage) bool { return p.kind == identifier && p.text == name }
		if path.Ext(file) != ".go" || strings.Contains(file, "/testdata/") || !bytes.Contains(files[file], []byte(name)) ||
			!slices.ContainsFunc(goPassages(files[file]), isName) {
			continue
		}
		module := path.Dir(file)
		for module != "." && !files.Has(module+"/go.mod") {
			module = path.Dir(module)
		}
		pattern := "./" + path.Dir(strings.TrimPrefix(file, module+"/"))
		byModule[module] = append(byModule[module], pattern)
	}
	return byModule
}

// usesInPrograms returns the identifiers with a name in the files that the programs change.
func (t Tree) usesInPrograms(ctx context.Context, name string) (uses []use, err error) {
	module, err := typecheck.Load(ctx, t.Root, t.Files)
	if err != nil {
		return nil, err
	}
	programs, _ := t.programs() // Check reports the programs that are broken
	for _, p := range programs {
		hasName := func(text []byte) bool { return bytes.Contains(text, []byte(name)) }
		if !slices.ContainsFunc(slices.Collect(maps.Values(p.changes)), hasName) {
			continue
		}
		_ = module.Check(p.changes, func(file string, offset int, object types.Object) {
			if object.Name() == name {
				uses = append(uses, use{file: file, text: p.changes[file], offset: offset, function: functionOf(object)})
			}
		})
	}
	return uses, nil
}
