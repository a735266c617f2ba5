// Rename: a new name for a function, in the code and in every text that refers to it.

package xref

import (
	"bytes"
	"context"
	"fmt"
	"go/format"
	"go/token"
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"

	"tinykv/labs/internal/overlay"
)

// Renaming is the result of Rename.
type Renaming struct {
	Functions []string      // the function, and the methods that an interface ties to it
	Changes   overlay.Files // the new content of each file that changes
	Undecided []string      // "file:line: text" of each mention that may mean the function, and is unchanged
}

// Rename returns the changes that give a function or a method another name. It writes nothing.
//
// The argument from is the end of the function's full name, long enough to be unambiguous: "push",
// "raftLog.push" or "raft.raftLog.push". The argument to is the new name alone. It is an error if
// the old name fits no function or several, or if the Go files don't compile before or after.
func (t Tree) Rename(ctx context.Context, from, to string) (*Renaming, error) {
	name := from[strings.LastIndex(from, ".")+1:]
	if !token.IsIdentifier(name) || !token.IsIdentifier(to) || name == to {
		return nil, fmt.Errorf(
			"can't rename %q to %q: give a function such as raftLog.push, and a new name without a dot",
			from, to)
	}

	// Find the functions to rename.
	uses, err := t.usesInTree(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("the code must compile before a rename: %w", err)
	}
	quoted, err := t.usesInPrograms(ctx, name)
	if err != nil {
		return nil, err
	}
	targets, err := t.findTargets(from, slices.Concat(uses, quoted))
	if err != nil {
		return nil, err
	}
	result := &Renaming{Changes: overlay.Files{}}
	for f := range targets {
		result.Functions = append(result.Functions, f.String())
	}
	slices.Sort(result.Functions)
	for _, f := range result.Functions {
		if !strings.HasPrefix(f, t.importPrefix()) {
			return nil, fmt.Errorf("%s must keep its name: an interface ties it to %s, which is not ours", from, f)
		}
	}

	// Rename their mentions, and check that the result compiles.
	r := newRenamer(t, name, targets, uses, quoted)
	for _, file := range t.Files.Paths() {
		if err := r.renameIn(file, to, result); err != nil {
			return nil, err
		}
	}
	if err := t.compile(ctx, result.Changes); err != nil {
		return nil, fmt.Errorf("nothing was renamed, because the code would not compile with the name %s: %w", to, err)
	}
	return result, nil
}

// importPrefix returns what the import paths of the tree's packages begin with.
func (t Tree) importPrefix() string { return modfile.ModulePath(t.Files["go.mod"]) + "/" }

// findTargets returns the function that the argument from names, and the methods that must be
// renamed with it (see tie).
func (t Tree) findTargets(from string, uses []use) (map[function]bool, error) {
	byFunction := map[function]use{} // one use of each function
	matches := map[string]function{} // the declared functions that fit the argument from, by their full names
	for _, u := range uses {
		if _, seen := byFunction[u.function]; !seen && u.function.name != "" {
			byFunction[u.function] = u
		}
		if !u.declares || u.function.name == "" {
			continue
		}
		// The argument from must match an end of the full name that begins after a dot or a slash.
		// The added slash lets it match the whole name too.
		full := "/" + u.function.String()
		if strings.HasSuffix(full, "."+from) || strings.HasSuffix(full, "/"+from) {
			matches[u.function.String()] = u.function
		}
	}
	names := slices.Sorted(maps.Keys(matches))
	if len(names) == 0 {
		return nil, fmt.Errorf("there is no function or method %s", from)
	}

	// Several matches are fine if interfaces tie them all together.
	targets := map[function]bool{}
	tie(matches[names[0]], byFunction, targets)
	isUnrelated := func(name string) bool { return !targets[matches[name]] }
	if slices.ContainsFunc(names, isUnrelated) {
		// One name on each line, without the path of the module.
		list := strings.ReplaceAll("\n"+strings.Join(names, "\n"), "\n"+t.importPrefix(), "\n")
		return nil, fmt.Errorf("%s fits several functions. Name one of them:%s", from, list)
	}
	return targets, nil
}

// tie adds f to the set tied. It also adds the interface methods that f implements, and their other
// implementations. If these kept the old name, a type could silently lose an interface.
func tie(f function, all map[function]use, tied map[function]bool) {
	tied[f] = true
	for other, u := range all {
		if !tied[other] && (u.implements(all[f]) || all[f].implements(u)) {
			tie(other, all, tied)
		}
	}
}

// renameIn adds the changes of one file to result.
func (r *renamer) renameIn(file, to string, result *Renaming) error {
	text := r.Files[file]
	mayChange := describesThePresentCode(file) || path.Ext(file) == ".go"
	if !mayChange || !bytes.Contains(text, []byte(r.name)) {
		return nil
	}
	var renamed []byte
	end := 0 // the end of the last renamed mention; text is copied up to here
	for _, m := range r.mentionsIn(file) {
		switch r.decide(m) {
		case yes:
			renamed = append(renamed, text[end:m.offset]...)
			renamed = append(renamed, to...)
			end = m.offset + len(r.name)
		case undecided:
			result.Undecided = append(result.Undecided, m.String())
		}
	}
	if end == 0 { // nothing was renamed
		return nil
	}
	renamed = append(renamed, text[end:]...)
	if path.Ext(file) == ".go" {
		var err error
		if renamed, err = format.Source(renamed); err != nil {
			return fmt.Errorf("format %s: %w", file, err)
		}
	}
	result.Changes[file] = renamed
	return nil
}
