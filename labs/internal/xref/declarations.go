// Declarations: what a tree contains, for looking up paths and qualified names.

package xref

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"

	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
)

var (
	// pathWord matches a path, such as "./raft/" or "raft/log.go:12". It captures the path without
	// the "./" or the line number.
	pathWord = regexp.MustCompile(`^(?:\./)?([\w.-]+(?:/[\w.-]+)*/?)(?::\d+)?$`)
	// nameWord matches a qualified name, such as "badger.Open" or "(*snapshot).Get(key)". It
	// captures the names before and after the dot.
	nameWord = regexp.MustCompile(`^\(?\*?([A-Za-z_]\w*)\)?\.([A-Za-z_]\w*)(?:\(.*\))?$`)
	// callWord matches a call without arguments, such as "Open()". It captures the name.
	callWord = regexp.MustCompile(`^([A-Za-z_]\w*)\(\)$`)
)

// Declarations holds a tree's files and the names they declare.
type Declarations struct {
	tree      overlay.Files
	module    string // the path in go.mod
	dirs      map[string]bool
	bases     map[string]bool            // file names, without the directory
	packages  map[string]map[string]bool // by package: its top-level names
	members   map[string]map[string]bool // by type: its methods and fields, and "*" if it embeds a type
	all       map[string]bool            // unqualified names of declarations, methods and fields
	libraries map[string]bool            // the names of imported packages outside the module: badger, context
}

// DeclarationsOf parses the Go files of a tree. It skips files with syntax errors.
func DeclarationsOf(tree overlay.Files) *Declarations {
	t := &Declarations{
		tree: tree, dirs: map[string]bool{}, bases: map[string]bool{}, packages: map[string]map[string]bool{},
		members: map[string]map[string]bool{}, all: map[string]bool{}, libraries: map[string]bool{},
		module: modfile.ModulePath(tree["go.mod"]),
	}
	for name, content := range tree {
		t.bases[path.Base(name)] = true
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			t.dirs[dir] = true
		}
		if !strings.HasSuffix(name, ".go") {
			continue
		}
		if file, err := parser.ParseFile(token.NewFileSet(), name, content, parser.SkipObjectResolution); err == nil {
			t.addFile(file)
		}
	}
	return t
}

// put adds value to the set m[key].
func put(m map[string]map[string]bool, key, value string) {
	if m[key] == nil {
		m[key] = map[string]bool{}
	}
	m[key][value] = true
}

func (t *Declarations) addFile(file *ast.File) {
	for _, s := range file.Imports {
		if p := gofile.ImportPath(s); !strings.HasPrefix(p, t.module+"/") {
			t.libraries[path.Base(p)] = true
		}
	}
	for _, d := range file.Decls {
		for _, id := range gofile.Names(d) {
			t.all[id.Name] = true
			if id.Owner == "" {
				put(t.packages, file.Name.Name, id.Name)
			} else {
				put(t.members, id.Owner, id.Name)
			}
		}
		if group, ok := d.(*ast.GenDecl); ok && group.Tok == token.TYPE {
			for _, spec := range group.Specs {
				t.addType(spec.(*ast.TypeSpec))
			}
		}
	}
}

// addType records that a type exists, even if it has no members, and whether it embeds another.
func (t *Declarations) addType(spec *ast.TypeSpec) {
	put(t.members, spec.Name.Name, "")
	if slices.ContainsFunc(gofile.Members(spec), func(f *ast.Field) bool { return f.Names == nil }) {
		put(t.members, spec.Name.Name, "*")
	}
}

// Unknown returns a problem if text appears to name something in the tree that doesn't exist. It
// recognizes paths, qualified names and calls. For any other text, such as a value, a key or a
// standard library name, it returns "".
func (t *Declarations) Unknown(text string) string {
	// A path or a file name. If no case applies, the text may still be a qualified name.
	if m := pathWord.FindStringSubmatch(text); m != nil {
		name := strings.TrimSuffix(m[1], "/")
		top, _, hasSlash := strings.Cut(name, "/")
		isPath := t.tree.Has(name) || t.dirs[name]
		isFileName := !hasSlash && t.bases[name]
		switch {
		case isPath || isFileName:
			return ""
		case hasSlash && (t.dirs[top] || top == "cmd"): // the path starts like one of ours
			// A package path may be followed by a symbol, as in "kv/engine.Batch".
			if dir, symbol, ok := cutSymbol(name); ok && t.dirs[dir] {
				return t.Unknown(path.Base(dir) + "." + symbol)
			}
			return fmt.Sprintf("names %s, which does not exist", name)
		case !hasSlash && strings.HasSuffix(name, ".go"):
			return fmt.Sprintf("names the file %s, which does not exist", name)
		}
	}

	// A qualified name: the left part is a package or a type.
	if m := nameWord.FindStringSubmatch(text); m != nil {
		left, right := m[1], m[2]
		pkg, isPackage := t.packages[left]
		members, isType := t.members[left]
		isOurs := !t.libraries[left] && (isPackage || isType)
		exists := pkg[right] || members[right] || members["*"] // "*": the type embeds another type
		if !isOurs || exists {
			return ""
		}
		return fmt.Sprintf("names %s.%s, but %s has no %s", left, right, left, right)
	}

	// A call.
	if m := callWord.FindStringSubmatch(text); m != nil {
		if name := m[1]; !t.all[name] && types.Universe.Lookup(name) == nil {
			return fmt.Sprintf("names the function %s, which does not exist", name)
		}
	}
	return ""
}

// cutSymbol splits "kv/engine.Batch" into the directory and the name.
func cutSymbol(name string) (dir, symbol string, ok bool) {
	i := strings.LastIndexByte(name, '.')
	if i < 0 || strings.Contains(name[i:], "/") {
		return "", "", false
	}
	return name[:i], name[i+1:], true
}
