// Chapters: pages of the guide that a student reads between stages.

package course

import "slices"

// Chapter is a page of the guide that introduces a topic shared by several stages.
type Chapter struct {
	ID     string // "put", as in make read STAGE=put
	Title  string
	Page   string // "doc/architecture/life-of-a-put.md"
	Before string // the id of the first stage that needs the chapter
}

// Chapters returns all chapters in course order.
func Chapters() []Chapter {
	return []Chapter{
		{"put", "The life of a put", "doc/architecture/life-of-a-put.md", "2ba"},
		{"split", "The life of a split", "doc/architecture/life-of-a-split.md", "3bb"},
		{"transaction", "The life of a transaction", "doc/architecture/life-of-a-transaction.md", "4b"},
	}
}

// ChapterByID returns the chapter with the given id, if any.
func ChapterByID(id string) (Chapter, bool) {
	return findChapter(func(c Chapter) bool { return c.ID == id })
}

// Chapter returns the chapter to read just before the stage, if any.
func (s Stage) Chapter() (Chapter, bool) {
	return findChapter(func(c Chapter) bool { return c.Before == s.ID })
}

func findChapter(matches func(Chapter) bool) (Chapter, bool) {
	all := Chapters()
	if i := slices.IndexFunc(all, matches); i >= 0 {
		return all[i], true
	}
	return Chapter{}, false
}
