// labs read: shows a handout (without its answers) or its stage's provided code in the terminal.

package main

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/internal/screen"
	"tinykv/labs/course"
	"tinykv/labs/internal/given"
	"tinykv/labs/internal/hint"
	"tinykv/labs/internal/workspace"
	"tinykv/labs/scene"
)

func init() {
	answers := false
	command := &cobra.Command{
		Use:   "read STAGE[.code] | CHAPTER",
		Short: "Read a handout in the terminal, without answers or hints",
		Long: `Read a handout in the terminal. Answers and hints stay hidden until you ask for them. With .code,
read the provided declarations that the stage needs. The chapters put, split and transaction prepare
you for stages 2ba, 3bb and 4b.

The handout is shown in your locale's language (LC_ALL, LC_MESSAGES, LANG) if it has been
translated, and in English otherwise. On a terminal, the text opens in $PAGER or less.`,
		Example: "  bin/labs read 1a\n  bin/labs read 1a --answers\n  bin/labs read 2ba.code\n  bin/labs read put",
		Args:    cobra.ExactArgs(1),
		RunE: inTree(func(cmd *cobra.Command, args []string, here *workspace.Tree) error {
			id, wantsCode := strings.CutSuffix(args[0], ".code")
			stage, isStage := course.ByID(id)
			var text string
			var err error
			switch chapter, isChapter := course.ChapterByID(args[0]); {
			case isChapter:
				text, err = renderChapter(cmd.OutOrStdout(), here, chapter)
			case !isStage:
				err = fmt.Errorf("there is no stage %s: make status lists all stages", id)
			case wantsCode:
				text, err = renderGivenCode(cmd.OutOrStdout(), here, stage)
			default:
				text, err = renderHandout(cmd.OutOrStdout(), here, stage, answers)
			}
			if err != nil {
				return err
			}
			return page(cmd, text)
		}),
	}
	command.Flags().BoolVar(&answers, "answers", false, "also show the answers and all hints")
	register(command)
}

// renderHandout returns a stage's handout, formatted for w.
func renderHandout(w io.Writer, here *workspace.Tree, stage course.Stage, answers bool) (string, error) {
	h, err := readWithScenes(here, stage.Handout)
	if err != nil {
		return "", err
	}
	if !answers {
		if h.text, err = hint.Fold(stage.ID, h.text); err != nil {
			return "", fmt.Errorf("%s: %w", h.file, err)
		}
	}
	return renderMarkdown(w, handoutDir, forTerminal(h, stage.ID)), nil
}

// renderChapter returns a chapter, formatted for w.
func renderChapter(w io.Writer, here *workspace.Tree, chapter course.Chapter) (string, error) {
	h, err := readWithScenes(here, chapter.Page)
	if err != nil {
		return "", err
	}
	return renderMarkdown(w, path.Dir(chapter.Page), forTerminal(h, chapter.ID)), nil
}

// forTerminal extends h's text with directions for readers who can't follow links, and with a
// warning if the translation is outdated. id is the name make read uses for h.
func forTerminal(h handout, id string) string {
	text := h.text
	if h.outdated {
		text = fmt.Sprintf(h.words.Outdated, id) + "\n\n" + text
	}
	text = languageLinks.ReplaceAllLiteralString(text, fmt.Sprintf(h.words.OtherLanguage, id))
	return challengeLinks.ReplaceAllString(text, "$0 "+h.words.Challenges)
}

// challengeLinks matches a line that links to a challenge, which only the book can play.
var challengeLinks = regexp.MustCompile(`(?m)^.*/challenges\.md#.*$`)

// languageLinks matches the line in a handout that links to the other language.
var languageLinks = regexp.MustCompile(`(?m)^\[?English\b.* · .*$`)

// renderGivenCode returns the page showing a stage's provided code, formatted for w.
func renderGivenCode(w io.Writer, here *workspace.Tree, stage course.Stage) (string, error) {
	reference, err := here.Reference()
	if err != nil {
		return "", err
	}
	code, err := given.Load(reference, course.Stages())
	if err != nil {
		return "", err
	}
	page, err := code.Page(stage)
	if err != nil {
		return "", err
	}
	return renderMarkdown(w, handoutDir, page.Markdown(nil)), nil
}

// scenePicture matches the Markdown image for a scene, which is a scripted run that a handout shows
// step by step. The groups capture the picture's path and its stage. The path ends in
// scenes/STAGE-NAME.svg.
var scenePicture = regexp.MustCompile(`!\[.*\]\(([\w./]*scenes/(\w+)-.*\.svg)\)`)

// readWithScenes is like readHandout, but replaces each scene picture, which a terminal can't show,
// with sentences describing the scene's steps. They are in the same language as the page.
func readWithScenes(here *workspace.Tree, english string) (handout, error) {
	h, err := readHandout(here, english)
	tree := os.DirFS(here.Root)
	for _, m := range scenePicture.FindAllStringSubmatch(h.text, -1) {
		link, stage := m[0], m[2]
		picture := path.Join(path.Dir(h.file), m[1])
		svg, _ := fs.ReadFile(tree, picture) // without the picture, the reader sees its link
		figure, ok := scene.Read(svg)
		if !ok {
			continue
		}
		captions, err := scene.ReadTranslation(tree, picture, h.language)
		if err != nil {
			return h, err
		}
		figure = figure.Translate(captions)
		story := fmt.Sprintf(h.words.Scene, figure.Title, stage) + "\n\n" + strings.Join(figure.Story(), "\n\n")
		h.text = strings.Replace(h.text, link, story, 1)
	}
	return h, err
}

// lessOptions apply if the reader hasn't set any: exit if the text fits or on ctrl-C, don't clear
// the screen, and list the keys in the prompt.
const lessOptions = "-FKX -Psspace for more, b to go back, q to quit$"

// page shows long text in the reader's pager. If there is no terminal or no pager, it prints the
// text.
func page(cmd *cobra.Command, text string) error {
	out := screen.Unwrap(cmd.OutOrStdout())
	words := strings.Fields(os.Getenv("PAGER"))
	if len(words) == 0 {
		words = []string{"less"}
	}
	path, err := exec.LookPath(words[0])
	if err != nil || !screen.IsTerminal(out) {
		_, err := io.WriteString(out, text)
		return err
	}

	// Run the pager without a context: if ctrl-C killed it, it couldn't restore the terminal mode.
	pager := exec.Command(path, words[1:]...)
	// less shows colours only with -R. It shows UTF-8 only if LESSCHARSET or an installed locale
	// enables it.
	pager.Env = append(os.Environ(),
		"LESS=-R "+cmp.Or(os.Getenv("LESS"), lessOptions),
		"LESSCHARSET="+cmp.Or(os.Getenv("LESSCHARSET"), "utf-8"))
	pager.Stdin = strings.NewReader(text)
	pager.Stdout = out
	pager.Stderr = screen.Unwrap(cmd.ErrOrStderr())
	return silentIfExited(pager.Run())
}
