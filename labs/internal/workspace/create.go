// Create: a new workspace.

package workspace

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
	"tinykv/labs/internal/translation"
)

// The files are listed because embedding a directory fails if it has a file with an unusual name,
// such as an overlay.DownloadMark.
//
//go:embed template/Makefile template/gitignore template/*.md template/*.txt template/*.json template/*.xml
var templates embed.FS

// Setup holds the student's choices for a workspace.
type Setup struct {
	From   string `json:"from"`             // the id of the first stage that has stubs
	Guided bool   `json:"guided,omitempty"` // the stubs in every project contain their walkthroughs
	// Stages lists the stages and projects that the student's class takes, as in "1,2a". If it is
	// empty, the class takes them all.
	Stages string `json:"stages,omitempty"`
}

// Taken returns the stages in table that the student's class takes.
func (setup Setup) Taken(table []course.Stage) ([]course.Stage, error) {
	return course.SelectFrom(table, strings.FieldsFunc(setup.Stages, func(r rune) bool { return r == ',' })...)
}

// Starter returns the files that a workspace takes from the reference. Stage setup.From and all
// later stages have stubs; earlier stages keep the reference's code.
func (setup Setup) Starter(reference overlay.Files, stages []course.Stage) (overlay.Files, error) {
	rest := course.From(stages, setup.From)
	if len(rest) == 0 {
		return nil, fmt.Errorf("there is no stage %q", setup.From)
	}
	stubs, err := setup.Stubs(reference, rest...)
	if err != nil {
		return nil, err
	}
	files := overlay.Files{}
	for name, content := range stubs.Over(reference) {
		if content != nil && IsHandedOut(name) {
			files[name] = content
		}
	}
	if reference.Has(plainTestFile) {
		addEditorFiles(files, stages)
	}
	return files, nil
}

// Files returns a workspace's files: those from [Setup.Starter], the templates, recordFile, and the
// archives of the reference and of the starter itself.
func Files(reference overlay.Files, stages []course.Stage, setup Setup) (overlay.Files, error) {
	files, err := setup.Starter(reference, stages)
	if err != nil {
		return nil, err
	}

	text, err := json.MarshalIndent(record{Format: format, Setup: setup}, "", "  ")
	if err != nil {
		return nil, err
	}
	files[recordFile] = append(text, '\n')

	// Some templates are named differently from the files they produce, so that git, editors and
	// assistants don't apply them to the clone.
	fileOfTemplate := map[string]string{
		"Makefile":    "Makefile",
		"README.md":   "README.md",
		"agents.txt":  "AGENTS.md",
		"gitignore":   ".gitignore",
		"vscode.json": ".vscode/settings.json",
		"goland.xml":  ".run/tests.run.xml",
	}
	taken, err := setup.Taken(stages)
	if err != nil {
		return nil, err
	}
	taken = slices.DeleteFunc(course.From(stages, setup.From), func(s course.Stage) bool {
		return !slices.ContainsFunc(taken, func(other course.Stage) bool { return other.ID == s.ID })
	})
	if len(taken) == 0 {
		return nil, fmt.Errorf("the stages %s all come before the first stage, %s", setup.Stages, setup.From)
	}
	for template, file := range fileOfTemplate {
		if files[file], err = render("template/"+template, taken); err != nil {
			return nil, err
		}
	}
	removeDeadLinks(files)

	// The archives come last, so that the starter's archive includes all the other files.
	if files[starterFile], err = pack(files); err != nil {
		return nil, err
	}
	if files[referenceFile], err = pack(reference); err != nil {
		return nil, err
	}
	return files, nil
}

// Stubs returns the stages' files as they appear in a workspace with this setup. See
// [starter.Stubs].
func (setup Setup) Stubs(reference overlay.Files, stages ...course.Stage) (overlay.Files, error) {
	all := overlay.Files{}
	for _, s := range stages {
		makeStubs := starter.Stubs
		if setup.Guided || s.AlwaysGuided() {
			makeStubs = starter.Guided
		}
		stubs, err := makeStubs(reference, s)
		if err != nil {
			return nil, err
		}
		all = stubs.Over(all)
	}
	return all, nil
}

// EditorFile is the name of a file added to each workspace package that has exercises.
const EditorFile = "editor_test.go"

const editorSource = `package %s

// With this import, an editor runs your tests of this package as make unit does.
import _ "tinykv/internal/editor"
`

// addEditorFiles adds an EditorFile to the packages of the stages that are part of the database.
// Their code calls into other stages, which may still be stubs. The import in that file makes a
// student's own tests rebuild themselves with the reference's code in place of those stubs.
func addEditorFiles(files overlay.Files, stages []course.Stage) {
	for _, s := range stages {
		for _, dir := range starter.Dirs(s) {
			if s.InDatabase() {
				files[path.Join(dir, EditorFile)] = fmt.Appendf(nil, editorSource, path.Base(dir))
			}
		}
	}
}

// render executes a template for a workspace with these stages.
func render(name string, stages []course.Stage) ([]byte, error) {
	t, err := template.New(path.Base(name)).
		Funcs(template.FuncMap{"translated": translation.Path}).ParseFS(templates, name)
	if err != nil {
		return nil, err
	}
	data := struct {
		First, Second course.Stage // identical if there is only one stage
		Stages        []course.Stage
	}{
		First:  stages[0],
		Second: stages[min(1, len(stages)-1)],
		Stages: stages,
	}
	var out bytes.Buffer
	err = t.Execute(&out, data)
	return out.Bytes(), err
}

// Create lays out a workspace in dir. It reports progress to logf, one line at a time. It never
// deletes anything from dir, because someone may already be working there. Instead, it finishes the
// steps that are slow or likely to fail before it writes the first file.
func (t *Tree) Create(ctx context.Context, dir string, setup Setup, logf func(format string, args ...any)) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return fmt.Errorf("create a workspace: %w", err)
	}
	if err := t.checkTarget(dir); err != nil {
		return fmt.Errorf("create a workspace: %w", err)
	}
	reference, err := t.Reference()
	if err != nil {
		return err
	}
	files, err := Files(reference, t.stages, setup)
	if err != nil {
		return fmt.Errorf("create a workspace: %w", err)
	}
	if err := download(ctx, files, logf); err != nil {
		return err
	}

	// The download may have taken minutes, so the directory may be in use by now.
	if err := cmp.Or(ctx.Err(), t.checkTarget(dir)); err != nil {
		return fmt.Errorf("create a workspace: %w", err)
	}
	logf("writing %d files to %s", len(files), dir)
	if err := files.WriteTo(dir); err != nil {
		return fmt.Errorf("create a workspace: %w: choose a new, writable directory on a disk with free space", err)
	}
	return commit(ctx, dir, setup.From, logf)
}

// checkTarget returns an error if the directory can't be used for a workspace.
func (t *Tree) checkTarget(dir string) error {
	if Inside(dir, t.Root) {
		return fmt.Errorf("%s is inside %s: choose a directory next to it, such as ../my-tinykv", dir, t.Root)
	}
	entries, err := os.ReadDir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("%w: choose a directory that is empty or does not exist", err)
	case len(entries) > 0:
		return fmt.Errorf("%s is not empty (it contains %s): choose a directory that is empty or does not exist",
			dir, entries[0].Name())
	}
	return nil
}

// download downloads the modules that the files need, unless they are in the module cache.
func download(ctx context.Context, files overlay.Files, logf func(string, ...any)) error {
	dir, err := os.MkdirTemp("", "labs-start-")
	if err != nil {
		return fmt.Errorf("download the workspace's modules: %w", err)
	}
	defer os.RemoveAll(dir)
	if err := files.WriteTo(dir); err != nil {
		return fmt.Errorf("download the workspace's modules: %w", err)
	}

	// list lists all dependencies, which makes the go command download any missing modules unless
	// GOPROXY is off. It returns the command's messages.
	list := func(env ...string) ([]byte, error) {
		cmd := exec.CommandContext(ctx, "go", "list", "-deps", "-test", "-f", `{{""}}`, "./...")
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), env...)
		return cmd.CombinedOutput()
	}
	const readOnly = "GOFLAGS=-mod=readonly -buildvcs=false" // git may reject a directory above dir
	if _, err := list("GOPROXY=off", readOnly); err == nil {
		logf("all modules are on this machine: the workspace works offline")
		return nil
	}
	logf("downloading modules: after this, the workspace works offline")
	if message, err := list(readOnly); err != nil {
		return fmt.Errorf("download the workspace's modules: %w: connect to a network and try again\n%s", err,
			strings.TrimSpace(string(message)))
	}
	return nil
}

// commit makes the workspace a git repository with one commit, if git is installed.
func commit(ctx context.Context, dir, from string, logf func(string, ...any)) error {
	if _, err := exec.LookPath("git"); err != nil {
		logf("git is not installed: the workspace is not a repository, and git diff can't show your work")
		return nil
	}
	repo := repository{ctx: ctx, root: dir}.uninterruptible()
	if outer, err := repo.git("rev-parse", "--show-toplevel"); err == nil {
		logf("warning: the workspace is inside the git repository %s.", outer)
		logf("Pushing that repository won't include your work, because the workspace is a separate repository.")
		logf(`Move the workspace out and push it. See "Handing in" in its README.md.`)
	}
	for _, args := range [][]string{
		{"init", "-q"},
		{"symbolic-ref", "HEAD", "refs/heads/main"}, // git init -b needs git 2.28
		{"add", "-A"},
		{"commit", "-q", "-m", "The starter of the TinyKV course, from stage " + from},
	} {
		if _, err := repo.git(args...); err != nil {
			return fmt.Errorf("the workspace has its files, but no first commit: create one with git: git %s: %w",
				args[0], err)
		}
	}
	return nil
}
