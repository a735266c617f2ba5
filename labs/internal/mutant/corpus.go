// The corpus: mutants and variants in TOML files.

package mutant

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// Kind says whether a corpus has mutants or variants.
type Kind struct {
	dir  string // directory of the files
	noun string // name of the kind, and the key of its entries in a file
}

// The kinds.
var (
	Mutants  = Kind{dir: "labs/mutants", noun: "mutant"}
	Variants = Kind{dir: "labs/variants", noun: "variant"}
)

// Entry is a mutant or a variant.
type Entry struct {
	Kind        Kind           `toml:"-"`
	Stage       string         `toml:"-"`
	Name        string         `toml:"name"`
	Bug         string         `toml:"bug"`         // in a mutant: what is wrong
	Consequence string         `toml:"consequence"` // in a mutant: what it does to the system
	Survives    string         `toml:"survives"`    // in a mutant that no test can kill: the reason
	Arbitrary   bool           `toml:"arbitrary"`   // in a mutant: no person makes the mistake
	Why         string         `toml:"why"`         // in a variant: why it is correct
	Variant     string         `toml:"variant"`     // in a mutant: the variant that it changes; "": the reference
	Edits       []overlay.Edit `toml:"edit"`
}

// entryName matches a name in snake case, such as batch_in_pieces.
var entryName = regexp.MustCompile(`^[a-z][a-z0-9]*(_[a-z0-9]+)*$`)

// Load reads and checks the entries of a stage; there are none if it has no file. It doesn't check
// that the edits fit the reference.
func Load(root string, kind Kind, stage course.Stage) ([]Entry, error) {
	files, err := overlay.ReadFiles(root, []string{kind.File(stage), Variants.File(stage)})
	if err != nil {
		return nil, fmt.Errorf("read the corpus: %w", err)
	}
	return parseCorpus(files, kind, stage)
}

// File returns the path of a stage's entries.
func (k Kind) File(stage course.Stage) string { return path.Join(k.dir, stage.ID+".toml") }

// parseCorpus is like Load, but takes the stage's file from tree.
func parseCorpus(tree overlay.Files, kind Kind, stage course.Stage) ([]Entry, error) {
	name := kind.File(stage)
	var corpus map[string][]Entry
	meta, err := toml.Decode(string(tree[name]), &corpus)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if unknown := meta.Undecoded(); len(unknown) > 0 {
		return nil, fmt.Errorf("%s: unknown key %s", name, unknown[0])
	}
	for key := range corpus {
		if key != kind.noun {
			return nil, fmt.Errorf("%s: %q instead of [[%s]]", name, key, kind.noun)
		}
	}

	entries := corpus[kind.noun]
	seen := map[string]bool{} // the names of the entries
	for i := range entries {
		e := &entries[i]
		e.Kind, e.Stage = kind, stage.ID
		if problem := e.check(); problem != "" {
			return nil, fmt.Errorf("%s: %s %d, %q: %s", name, kind.noun, i+1, e.Name, problem)
		}
		if seen[e.Name] {
			return nil, fmt.Errorf("%s: two entries are named %q", name, e.Name)
		}
		seen[e.Name] = true
	}
	if err := addVariants(tree, stage, entries); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return entries, nil
}

// CombineNamed is like Combine for mutants of the tree's corpus. A name has the form STAGE/NAME.
// Several names joined by + stand for one program with all these mistakes.
func CombineNamed(tree overlay.Files, names []string) (overlay.Files, error) {
	var programs []Entry
	for _, joined := range names {
		program := Entry{Name: joined}
		for fullName := range strings.SplitSeq(joined, "+") {
			id, name, _ := strings.Cut(fullName, "/")
			stage, _ := course.ByID(id) // an unknown stage has an empty corpus
			corpus, err := parseCorpus(tree, Mutants, stage)
			if err != nil {
				return nil, err
			}
			i := slices.IndexFunc(corpus, func(e Entry) bool { return e.Name == name })
			if i < 0 {
				return nil, fmt.Errorf("stage %s has no mutant %s", id, name)
			}
			program.Edits = append(program.Edits, corpus[i].Edits...)
		}
		programs = append(programs, program)
	}
	return Combine(tree, programs)
}

// addVariants puts the edits of a variant before the edits of each mutant that is planted in it.
func addVariants(tree overlay.Files, stage course.Stage, entries []Entry) error {
	if !slices.ContainsFunc(entries, Entry.InVariant) {
		return nil
	}
	variants, err := parseCorpus(tree, Variants, stage)
	if err != nil {
		return err
	}
	for i, e := range entries {
		if !e.InVariant() {
			continue
		}
		at := slices.IndexFunc(variants, func(v Entry) bool { return v.Name == e.Variant })
		if at < 0 {
			return fmt.Errorf("%s: the stage has no variant %q", e.Name, e.Variant)
		}
		entries[i].Edits = slices.Concat(variants[at].Edits, e.Edits)
	}
	return nil
}

// InVariant reports whether e is a mistake in another design than the reference's.
func (e Entry) InVariant() bool { return e.Variant != "" }

// check returns what is wrong with the entry, or "".
func (e *Entry) check() string {
	hasFieldOfMutant := e.Bug != "" || e.Consequence != "" || e.Survives != "" || e.Arbitrary || e.InVariant()
	switch {
	case !entryName.MatchString(e.Name):
		return "the name is not in snake_case"
	case e.Kind == Mutants && (e.Bug == "" || e.Consequence == ""):
		return "it needs a bug and a consequence"
	case e.Kind == Mutants && e.Why != "":
		return "only variants have a why"
	case e.Kind == Variants && e.Why == "":
		return "it needs a why"
	case e.Kind == Variants && hasFieldOfMutant:
		return "only mutants have bug, consequence, survives, arbitrary and variant"
	case len(e.Edits) == 0:
		return "it has no edits"
	}
	return ""
}
