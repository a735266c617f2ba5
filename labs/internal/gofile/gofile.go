// Package gofile says what the go command makes of a file, from its name and its syntax.
package gofile

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strconv"
	"strings"
)

// IsSource reports whether p is a non-test Go file.
func IsSource(p string) bool { return path.Ext(p) == ".go" && !strings.HasSuffix(p, "_test.go") }

// IsSkipped reports whether the go command skips a file or directory when looking for packages.
func IsSkipped(name string) bool {
	return name == "" || name[0] == '.' || name[0] == '_' || name == "testdata" || name == "vendor"
}

// Parse returns as much of a file's syntax tree as can be parsed, and the first syntax error. Later
// errors are usually caused by the first.
func Parse(name string, content []byte, mode parser.Mode) (*ast.File, error) {
	// ParseFile returns nil only if it can't read the source, and here the source is in memory.
	file, err := parser.ParseFile(token.NewFileSet(), name, string(content), mode|parser.SkipObjectResolution)
	if list, ok := errors.AsType[scanner.ErrorList](err); ok {
		err = fmt.Errorf("%s: syntax error: %s", list[0].Pos, list[0].Msg)
	}
	return file, err
}

// Syntax returns as much of a file's syntax as can be parsed. It is used to classify files and
// write notices. The unparsed part never runs, because the grader rejects files with errors.
func Syntax(content []byte) *ast.File {
	file, _ := Parse("", content, parser.ParseComments)
	return file
}

// ImportPath returns the path of an import as the compiler reads it.
func ImportPath(spec *ast.ImportSpec) string {
	imported, _ := strconv.Unquote(spec.Path.Value) // the compiler rejects an invalid string
	return imported
}

// Directives returns a file's directives for the go tools, such as "embed", with their arguments.
func Directives(file *ast.File) map[string][]string {
	found := map[string][]string{}
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if d, ok := ast.ParseDirective(comment.Slash, comment.Text); ok && d.Tool == "go" {
				args, _ := d.ParseArgs() // the compiler rejects malformed ones
				words := found[d.Name]
				for _, arg := range args {
					words = append(words, arg.Arg)
				}
				found[d.Name] = words
			}
		}
	}
	return found
}

// Uses returns the names that a file selects from an imported package. There are none if the
// import's name is "." or "_".
func Uses(file *ast.File, spec *ast.ImportSpec) (names []string) {
	name := path.Base(ImportPath(spec))
	if spec.Name != nil {
		name = spec.Name.Name
	}
	for node := range ast.Preorder(file) {
		if selector, ok := node.(*ast.SelectorExpr); ok && types.ExprString(selector.X) == name {
			names = append(names, selector.Sel.Name)
		}
	}
	return names
}

// Within reports whether the slash-separated path p is one of the directories, or is below one.
func Within(p string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return p == dir || strings.HasPrefix(p, dir+"/") })
}

// EmbedPatterns returns the patterns of a Go file's go:embed directives.
func EmbedPatterns(content []byte) []string {
	if !bytes.Contains(content, []byte("//go:embed")) { // parsing is slow
		return nil
	}
	return Directives(Syntax(content))["embed"]
}

// Embeds reports whether the patterns of a Go file in dir match the file p, or a folder above it.
func Embeds(dir string, patterns []string, p string) bool {
	name, isBelow := strings.CutPrefix(p, dir+"/")
	for ; isBelow && name != "."; name = path.Dir(name) {
		for _, pattern := range patterns {
			if matches, _ := path.Match(strings.TrimPrefix(pattern, "all:"), name); matches { // else it won't compile
				return true
			}
		}
	}
	return false
}
