// This test draws doc/pictures/folders.svg from the code's imports and fails if the saved picture
// differs. The picture shows the imports between top-level directories, such as raft and kv/txn.

package repocheck

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write what is generated from the code, instead of comparing it")

func TestFolderGraphShowsTheImports(t *testing.T) {
	t.Chdir(treeRoot)
	const file = "doc/pictures/folders.svg"
	want := folderImports(t).draw()
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(want), 0o644))
	}
	got, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, want, string(got),
		"%s is out of date: run go test ./internal/repocheck -run FolderGraph -update", file)
}

// graph maps each top-level directory to the ones it imports.
type graph map[string][]string

// topFolder returns the directory that represents a package in the graph. This is the first element
// of the package's path, or the first two under kv: raft for raft/rafttest, kv/txn for kv/txn/mvcc.
func topFolder(pkg string) string {
	parts := strings.Split(pkg, "/")
	if parts[0] == "kv" && len(parts) > 1 {
		return "kv/" + parts[1]
	}
	return parts[0]
}

// folderImports returns the imports between the product's top-level directories. It omits the
// course, internal, the generated code in proto, and test helpers. It fails the test if the imports
// form a cycle.
func folderImports(t *testing.T) graph {
	t.Helper()
	shown := func(folder string) bool {
		return !slices.Contains([]string{"labs", "internal", "proto", "kv/tests"}, folder)
	}
	g := graph{}
	for _, file := range sourceFiles(t) {
		pkg := filepath.ToSlash(filepath.Dir(file))
		from := topFolder(pkg)
		if !shown(from) || strings.HasSuffix(pkg, "test") {
			continue
		}
		imports := g[from]
		for _, imported := range importsOf(t, file) {
			importedPkg, isOurs := strings.CutPrefix(imported, module)
			to := topFolder(importedPkg)
			isEdge := isOurs && to != from && shown(to)
			if isEdge && !slices.Contains(imports, to) {
				require.False(t, g.reaches(to, from), "%s: the folders %s and %s import each other", file, from, to)
				imports = append(imports, to)
			}
		}
		g[from] = imports
	}
	return g
}

// reaches reports whether a chain of one or more imports leads from one directory to the other.
func (g graph) reaches(from, to string) bool {
	return slices.ContainsFunc(g[from], func(next string) bool { return next == to || g.reaches(next, to) })
}

// depth returns the length of the longest import chain starting at a directory.
func (g graph) depth(folder string) (n int) {
	for _, next := range g[folder] {
		n = max(n, 1+g.depth(next))
	}
	return n
}

// draw renders the graph as SVG. Each directory is a box in its own row, above the directories it
// imports. Each row starts further right than the one above. A line runs down from each box, and an
// arrow branches off to the right for each import, so no line crosses a name. An import that is
// implied by a chain of other imports gets no arrow.
func (g graph) draw() string {
	const (
		stepX, stepY        = 19, 32 // from one box to the next
		boxWidth, boxHeight = 132, 24
		nameX, nameY        = 7, 17 // offset of the name within its box
		lineX               = 6     // where the line leaves the bottom of a box
		margin              = 12
	)
	folders := slices.SortedFunc(maps.Keys(g), func(a, b string) int {
		return cmp.Or(g.depth(b)-g.depth(a), cmp.Compare(a, b))
	})
	// x and y return the top-left corner of the box in the given row.
	x := func(row int) int { return margin + row*stepX }
	y := func(row int) int { return margin + row*stepY }
	var b strings.Builder
	width := x(len(folders)-1) + boxWidth + margin
	height := y(len(folders)-1) + boxHeight + margin
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%d">
<style>
svg { background: #fff; font: 14px ui-monospace, Menlo, Consolas, monospace }
rect { fill: #e8f1fa } text { fill: #1b2430 } circle { fill: #1f6bb0 } path { fill: none; stroke: #1f6bb0 }
@media (prefers-color-scheme: dark) {
  svg { background: #12161d }
  rect { fill: #1d2f43 } text { fill: #e0e6ee } circle { fill: #6cb2f0 } path { stroke: #6cb2f0 }
}
</style>
`, width, height, width*6/5) // browsers show the picture at 120% scale

	for i, from := range folders {
		fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%d" height="%d" rx="5"/><text x="%d" y="%d">%s</text>`+"\n",
			x(i), y(i), boxWidth, boxHeight, x(i)+nameX, y(i)+nameY, from)
		for j, to := range folders {
			implied := slices.ContainsFunc(g[from], func(via string) bool { return g.reaches(via, to) })
			if slices.Contains(g[from], to) && !implied {
				// The path goes down (V), then right (H), and ends in an arrowhead. The circle
				// marks the corner.
				fmt.Fprintf(&b,
					`<path d="M%[1]d %[2]dV%[3]dH%[4]dm-5-4l5 4l-5 4"/><circle cx="%[1]d" cy="%[3]d" r="3"/>`+"\n",
					x(i)+lineX, y(i)+boxHeight, y(j)+boxHeight/2, x(j)-1)
			}
		}
	}
	return b.String() + "</svg>\n"
}
