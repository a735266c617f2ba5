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

// Kind says whether a corpus contains mutants or variants.
type Kind struct {
	dir  string // directory holding the files
	noun string // the kind's name, and the key for its entries in a file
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
	Bug         string         `toml:"bug"`         // mutants only: what is wrong
	Consequence string         `toml:"consequence"` // mutants only: the effect on the system
	Survives    string         `toml:"survives"`    // mutants only: why no test can kill it, if none can
	Arbitrary   bool           `toml:"arbitrary"`   // mutants only: an unrealistic mistake
	Why         string         `toml:"why"`         // variants only: why it is correct
	Variant     string         `toml:"variant"`     // mutants only: the variant it changes; "" means the reference
	Edits       []overlay.Edit `toml:"edit"`

	// Cites, for mutants only, maps a test to the id of the rule that its failure must cite, or to
	// "" if the failure must cite none.
	Cites map[string]string `toml:"cites"`
}

// entryName matches a name in snake case, such as batch_in_pieces.
var entryName = regexp.MustCompile(`^[a-z][a-z0-9]*(_[a-z0-9]+)*$`)

// Load reads and validates a stage's entries; a stage with no file has none. It doesn't check that
// the edits apply to the reference.
func Load(root string, kind Kind, stage course.Stage) ([]Entry, error) {
	files, err := overlay.ReadFiles(root, []string{kind.File(stage), Variants.File(stage)})
	if err != nil {
		return nil, fmt.Errorf("read the corpus: %w", err)
	}
	return parseCorpus(files, kind, stage)
}

// File returns the path to a stage's corpus file.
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
	seen := map[string]bool{} // the entry names
	for i := range entries {
		e := &entries[i]
		e.Kind, e.Stage = kind, stage.ID
		if problem := e.check(); problem != "" {
			return nil, fmt.Errorf("%s: %s %d, %q: %s", name, kind.noun, i+1, e.Name, problem)
		}
		for test := range e.Cites {
			if !slices.ContainsFunc(stage.Tests, func(t course.Test) bool { return t.Name == test }) {
				return nil, fmt.Errorf("%s: %s: the stage has no test %s", name, e.Name, test)
			}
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

// CombineNamed is like Combine, but for mutants in the tree's corpus. A name has the form
// STAGE/NAME. Several names joined with + denote one program with all of those mistakes.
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

// addVariants prepends a variant's edits to those of each mutant planted in it.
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

// InVariant reports whether e is a mistake in a design other than the reference's.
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
