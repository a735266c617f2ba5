// Scene translations: the title and captions in another language.

package scene

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
)

// Translation maps a figure's English strings to another language. The English text is the key, so
// a changed caption has no translation and is shown in English.
type Translation map[string]string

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

// Captions returns the strings that a translation replaces, without duplicates: the title, the
// program names and the sentences.
func (f Figure) Captions() []string {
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

// Translate returns the figure with the captions from t. Captions missing from t stay in English.
func (f Figure) Translate(t Translation) Figure {
	f.Title = cmp.Or(t[f.Title], f.Title)
	f.Steps = slices.Clone(f.Steps)
	for i, step := range f.Steps {
		f.Steps[i].Program = cmp.Or(t[step.Program], step.Program)
		f.Steps[i].Sentence = cmp.Or(t[step.Sentence], step.Sentence)
	}
	return f
}
