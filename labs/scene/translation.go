// Scene translations: captions, challenges and buttons in another language.

package scene

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Translation maps a figure's English strings to another language. The English text is the key, so
// a changed caption has no translation and is shown in English. In both texts, {1}, {2} and
// so on stand for single words, such as a node's id.
type Translation map[string]string

// Labels names the translations that all figures share, as if it were their picture: buttons, and
// the verdicts of challenges.
const Labels = "labs/scene/labels"

// TranslationPath returns the path of a picture's translation file: NAME.zh for NAME.svg.
func TranslationPath(picture, language string) string {
	return strings.TrimSuffix(picture, ".svg") + "." + language
}

// ReadTranslation returns a picture's translation, which is empty if the file doesn't exist. The
// file consists of two-line paragraphs: the English text and its translation.
func ReadTranslation(tree fs.FS, picture, language string) (Translation, error) {
	file := TranslationPath(picture, language)
	text, err := fs.ReadFile(tree, file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	t := Translation{}
	var paragraph []string
	for line := range strings.Lines(string(text) + "\n\n") { // an empty line ends the last paragraph
		if line = strings.TrimSpace(line); line != "" {
			paragraph = append(paragraph, line)
			continue
		}
		switch len(paragraph) {
		case 0:
		case 2:
			t[paragraph[0]] = paragraph[1]
		default:
			return nil, fmt.Errorf("%s: the paragraph that begins with %q must have two lines: the English text and "+
				"its translation", file, paragraph[0])
		}
		paragraph = nil
	}
	return t, nil
}

// Captions returns the strings that a figure's own translation replaces, without duplicates: the
// title, the program names and the sentences, or the texts of a challenge.
func (f Figure) Captions() []string {
	if c := f.Challenge; c.Goal != "" {
		captions := []string{c.Goal, c.Mistake, f.Steps[0].Sentence, c.Hint, c.Solution, c.Harm, c.Lesson}
		for _, m := range c.Milestones {
			captions = append(captions, m.Text)
		}
		return slices.DeleteFunc(captions, func(text string) bool { return text == "" })
	}
	captions := []string{f.Title}
	for _, step := range f.Steps {
		for _, text := range []string{step.Program, step.Sentence} {
			if text != "" && !slices.Contains(captions, text) {
				captions = append(captions, text)
			}
		}
	}
	return captions
}

var (
	// textInHTML matches the text between two tags. It captures that text without outer spaces.
	// The match begins with the attribute translate="no" if the first tag ends with it.
	textInHTML = regexp.MustCompile(`(?:translate="no")?>\s*([^<>\s](?:[^<>]*[^<>\s])?)\s*<`)
	// placeholder matches {1}, with or without the backslashes that regexp.QuoteMeta adds.
	placeholder = regexp.MustCompile(`\\?\{(\d)\\?\}`)
)

// apply translates each text in a piece of HTML for which t has a translation.
func (t Translation) apply(markup string) string {
	if len(t) == 0 {
		return markup
	}
	type rule struct {
		english    *regexp.Regexp
		translated string
	}
	var rules []rule
	for _, english := range slices.Sorted(maps.Keys(t)) {
		if placeholder.MatchString(english) {
			pattern := placeholder.ReplaceAllString(regexp.QuoteMeta(english), `(?P<word$1>\S+)`)
			translated := placeholder.ReplaceAllString(t[english], "$${word$1}")
			rules = append(rules, rule{regexp.MustCompile("^" + pattern + "$"), translated})
		}
	}
	return textInHTML.ReplaceAllStringFunc(markup, func(match string) string {
		if match[0] != '>' {
			return match
		}
		escaped := textInHTML.FindStringSubmatch(match)[1]
		text := html.UnescapeString(escaped)
		translated := t[text]
		for _, r := range rules {
			if translated == "" && r.english.MatchString(text) {
				translated = r.english.ReplaceAllString(text, r.translated)
			}
		}
		return strings.Replace(match, escaped, cmp.Or(html.EscapeString(translated), escaped), 1)
	})
}

// attribute returns the attribute from which board.js passes t on to the program that draws boards.
func (t Translation) attribute() string {
	data, _ := json.Marshal(t) // can't fail
	return `data-translation="` + html.EscapeString(string(data)) + `"`
}

// Translate returns the figure with the captions from t. Captions missing from t stay in English.
func (f Figure) Translate(t Translation) Figure {
	f.Title = cmp.Or(t[f.Title], f.Title)
	f.Steps = slices.Clone(f.Steps)
	f.translation = t
	for i, step := range f.Steps {
		f.Steps[i].Program = cmp.Or(t[step.Program], step.Program)
		f.Steps[i].Sentence = cmp.Or(t[step.Sentence], step.Sentence)
	}
	return f
}
