// The picture of the architecture, from the code's imports.

package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const module = "tinykv/"

// leftOut lists what the picture doesn't show: the course, generated code, and folders that only tests use.
var leftOut = []string{"labs", "proto", "doc", "raft/rafttest", "kv/engine/enginetest", "kv/raftstore/store/storetest",
	"kv/sim/txntest", "kv/txn/scripttest", "scheduler/balance/balancetest"}

// node is a package as the picture shows it.
type node struct {
	imports map[string]bool // our packages that it imports
	effects bool            // it starts goroutines, locks, or touches files
}

// architecture returns a D2 text: a box for each package below root, and an arrow for each import. An import that other
// arrows imply is left out.
func architecture(root string) (string, error) {
	nodes, err := readPackages(root)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString("# Generated from the code's imports by `make pictures`. Don't edit it.\n\n" +
		"classes: {\n" +
		"  pure: {style: {fill: \"#d9f2e3\"; stroke: \"#1f7a4d\"; font-color: \"#0b3d26\"; border-radius: 6}}\n" +
		"  effects: {style: {fill: \"#e3ecfb\"; stroke: \"#3a62b0\"; font-color: \"#172f5c\"; border-radius: 6}}\n" +
		"}\n\n")
	names := slices.Sorted(maps.Keys(nodes))
	for _, name := range names {
		class := "pure"
		if nodes[name].effects {
			class = "effects"
		}
		fmt.Fprintf(&b, "%q.class: %s\n", name, class)
	}
	b.WriteString("\n")
	for _, from := range names {
		for _, to := range slices.Sorted(maps.Keys(nodes[from].imports)) {
			if !implied(nodes, from, to) {
				fmt.Fprintf(&b, "%q -> %q\n", from, to)
			}
		}
	}
	return b.String(), nil
}

// implied reports whether another import of from leads to the package to.
func implied(nodes map[string]node, from, to string) bool {
	var leads func(string) bool
	leads = func(p string) bool {
		return p == to || slices.ContainsFunc(slices.Collect(maps.Keys(nodes[p].imports)), leads)
	}
	for p := range nodes[from].imports {
		if p != to && leads(p) {
			return true
		}
	}
	return false
}

// readPackages parses the Go files below root, without tests and without modules of their own.
func readPackages(root string) (map[string]node, error) {
	nodes := map[string]node{}
	err := filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, file)
		if err != nil {
			return err
		}
		rel = filepath.ToSlash(rel)
		switch {
		case d.IsDir() && rel != "." && (strings.HasPrefix(d.Name(), ".") || !shown(rel) || hasOwnModule(file)):
			return fs.SkipDir
		case !strings.HasSuffix(rel, ".go") || strings.HasSuffix(rel, "_test.go") || path.Dir(rel) == ".":
			return nil
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		return addFile(nodes, path.Dir(rel), parsed)
	})
	return nodes, err
}

// addFile adds what a file of the package pkg imports and does. An internal package shares the box of its parent package.
func addFile(nodes map[string]node, pkg string, file *ast.File) error {
	name := boxOf(pkg)
	n := nodes[name]
	if n.imports == nil {
		n.imports = map[string]bool{}
	}
	for _, spec := range file.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return err
		}
		own, isOurs := strings.CutPrefix(imported, module)
		switch {
		case isOurs && shown(own) && boxOf(own) != name:
			n.imports[boxOf(own)] = true
		case (imported == "os" || imported == "sync") && name == pkg:
			n.effects = true
		}
	}
	ast.Inspect(file, func(x ast.Node) bool {
		if _, starts := x.(*ast.GoStmt); starts && name == pkg {
			n.effects = true
		}
		return !n.effects
	})
	nodes[name] = n
	return nil
}

// boxOf returns the box that shows a package: its own or, for an internal package, its parent's.
func boxOf(pkg string) string {
	outer, _, _ := strings.Cut(pkg, "/internal")
	return outer
}

func shown(pkg string) bool {
	return !slices.ContainsFunc(leftOut, func(p string) bool { return pkg == p || strings.HasPrefix(pkg, p+"/") })
}

func hasOwnModule(dir string) bool {
	found, _ := filepath.Glob(filepath.Join(dir, "go.mod"))
	return len(found) > 0
}
