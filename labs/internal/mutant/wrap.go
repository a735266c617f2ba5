// A generated variant: the solution of a student who adds context to every error.

package mutant

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
)

// WrappedErrors returns a variant of all the functions that a student writes in the given stages.
// Each function wraps its errors with %w. Only io.EOF is left unwrapped, as package io requires.
// The caller sets the variant's Stage. The edits are the same for all stages, because a stage's
// tests also run the student's code from earlier stages.
func WrappedErrors(root string, table []course.Stage) (Entry, error) {
	e := Entry{Kind: Variants, Name: "wrapped_errors", Why: "callers find a wrapped error with errors.Is and errors.As"}
	for _, s := range table {
		files, err := overlay.ReadFiles(root, s.Files())
		if err != nil {
			return Entry{}, err
		}
		for _, file := range files.Paths() {
			src, err := parse(file, files[file])
			if err != nil {
				return Entry{}, err
			}
			text := string(src.content)
			for _, name := range slices.Backward(src.names) { // backwards, so that offsets stay valid
				if slices.Contains(s.Functions, course.Function{File: file, Name: name}) {
					text = src.wrapErrors(text, name)
				}
			}
			if text != string(src.content) {
				// Add the imports after the package clause, under names that the file doesn't use.
				at := src.fset.Position(src.file.Name.End()).Offset
				text = text[:at] + `; import (wrapfmt "fmt"; wrapio "io")` + text[at:]
				e.Edits = append(e.Edits, overlay.Edit{File: file, Old: string(src.content), New: text})
			}
		}
	}
	return e, nil
}

// wrapErrors edits one function in a file's text: it names the results and defers a call that wraps
// each result of type error. The text may differ from s.content only after that function's opening
// brace. For example,
//
//	func Get() (int, error) {
//
// becomes (with longer result names)
//
//	func Get() (r0 int, r1 error) { defer func() { ... wraps r1 ... }();
func (s *source) wrapErrors(text, function string) string {
	f := s.functions[function]
	types := gofile.Types(f.Type.Results)
	if !slices.Contains(types, "error") {
		return text
	}
	var names []string   // the existing result names; nil if the results are unnamed
	var results []string // the name and type of each result
	for _, field := range f.Type.Results.List {
		for _, n := range field.Names {
			names = append(names, n.Name)
		}
	}
	wraps := ""
	for i, typ := range types {
		name := fmt.Sprint("wrapResult", i)
		if names != nil && names[i] != "_" {
			name = names[i]
		}
		results = append(results, name+" "+typ)
		if typ == "error" {
			wraps += fmt.Sprintf(
				`if %[1]s != nil && %[1]s != wrapio.EOF { %[1]s = wrapfmt.Errorf("%[2]s: %%w", %[1]s) };`,
				name, function)
		}
	}

	// Replace the text from the results through the opening brace.
	from := s.fset.Position(f.Type.Results.Pos()).Offset
	to := s.fset.Position(f.Body.Lbrace).Offset + 1
	return fmt.Sprintf("%s(%s) { defer func() { %s }();%s", text[:from], strings.Join(results, ", "), wraps, text[to:])
}
