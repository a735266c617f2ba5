// The book's challenges, and the passages that differ between the book and a plain file.

package book

import (
	"io/fs"
	"regexp"
	"slices"

	"tinykv/labs/scene"
)

// challengeList is the page listing all challenges, in the order a reader plays them.
const challengeList = "doc/architecture/challenges.md"

// challengePicture matches a link to a challenge's picture. It captures the name.
var challengePicture = regexp.MustCompile(`/challenges/([\w-]+)\.svg\)`)

// courseIntroduction is the first page of the course.
const courseIntroduction = "labs/handouts/README.md"

// afterChallenge returns the link from a chapter to the challenge after the named one. The last
// challenge links to the course. For any other figure, it returns the zero value.
func (b *builder) afterChallenge(name string, c chapter, l language) scene.Link {
	list, _ := fs.ReadFile(b.tree, challengeList) // a tree may not have one
	links := challengePicture.FindAllSubmatch(list, -1)
	i := slices.IndexFunc(links, func(link [][]byte) bool { return string(link[1]) == name })
	root := c.root(l) + l.directory()
	switch {
	case i < 0:
		return scene.Link{}
	case i+1 == len(links):
		return scene.Link{Text: l.ToCourse, URL: root + pageURL(courseIntroduction)}
	}
	next := scene.Link{Text: l.NextChallenge, URL: "#" + string(links[i+1][1])}
	if c.Source != challengeList {
		next.URL = root + pageURL(challengeList) + next.URL
	}
	return next
}

// bookVersion matches a passage that the book replaces. It captures the replacement, which may be
// empty. Other programs hide the two comments and show the text between them:
//
//	<!-- book: Play below. -->Run `make book` to play.<!-- /book -->
var bookVersion = regexp.MustCompile(`(?s)<!-- book: (.*?) ?-->.*?<!-- /book -->`)

// forBook returns a page as it appears in the book.
func forBook(text []byte) []byte { return bookVersion.ReplaceAll(text, []byte("$1")) }
