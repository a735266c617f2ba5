// A run of selected tests compiles only the code that they reach.

package grade

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/go/packages"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

var every = flag.Int("every", 40, "check every nth graded test alone")

// prunedImporter type-checks the pruned packages, and takes the others from the compiler.
type prunedImporter struct {
	module   string
	pruned   overlay.Files
	compiled map[string]*types.Package
	checked  map[string]*types.Package
}

func (i prunedImporter) Import(imported string) (pkg *types.Package, err error) {
	if pkg = i.checked[imported]; pkg != nil {
		return pkg, nil
	}
	positions := token.NewFileSet()
	var files []*ast.File
	for name, text := range i.pruned {
		if path.Join(i.module, path.Dir(name)) == imported {
			file, err := parser.ParseFile(positions, name, text, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			files = append(files, file)
		}
	}
	if files == nil {
		if pkg = i.compiled[imported]; pkg == nil {
			return nil, fmt.Errorf("%s was not loaded", imported)
		}
		return pkg, nil
	}
	i.checked[imported], err = (&types.Config{Importer: i}).Check(imported, positions, files, nil)
	return i.checked[imported], err
}

func TestEachTestCompilesAlone(t *testing.T) {
	const root = "../../.."
	programs := map[string]*program{}
	var imports []string
	for _, s := range course.Stages() {
		repeats, err := repeatedTests(root, s, &testSources{pkg: "stage" + s.ID + "_test", tests: map[string]bool{}})
		require.NoError(t, err)
		programs[s.ID], err = readProgram(root, s.TestDir, repeats)
		require.NoError(t, err)
		for _, pkg := range programs[s.ID].packages {
			for imported := range pkg.imports {
				imports = append(imports, imported)
			}
		}
	}
	loaded, err := packages.Load(&packages.Config{Dir: root, Mode: packages.NeedName | packages.NeedTypes}, imports...)
	require.NoError(t, err)
	compiled := map[string]*types.Package{}
	for _, pkg := range loaded {
		compiled[pkg.PkgPath] = pkg.Types
	}

	count := 0
	for _, s := range course.Stages() {
		for _, test := range s.Tests {
			if count++; count%*every != 0 {
				continue
			}
			p := programs[s.ID]
			pruned, err := p.prunedFor(s.TestDir, []course.Test{test}, StageDirs(course.Stages()))
			require.NoError(t, err)
			importer := prunedImporter{p.module, pruned, compiled, map[string]*types.Package{}}
			tests, err := importer.Import(path.Join(p.module, s.TestDir))
			require.NoError(t, err, "%s of %s", test.Name, s.ID)
			require.NotNil(t, tests.Scope().Lookup(test.Name), "%s of %s", test.Name, s.ID)
		}
	}
}
