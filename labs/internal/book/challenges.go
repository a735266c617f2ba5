// The challenges in the book, and the texts that differ between the book and a plain file.

package book

import (
	"io/fs"
	"regexp"
	"slices"
)

// challengeList is the page with all challenges, in the order in which a reader plays them.
const challengeList = "doc/architecture/challenges.md"

// challengePicture matches the link to the picture of a challenge. Its group is the name.
var challengePicture = regexp.MustCompile(`/challenges/([\w-]+)\.svg\)`)

// nextChallenge returns the link from a chapter to the challenge after the named one. It returns ""
// for the last challenge, and for any other figure.
func (b *builder) nextChallenge(name string, c chapter, l language) string {
	list, _ := fs.ReadFile(b.tree, challengeList) // a tree may have none
	links := challengePicture.FindAllSubmatch(list, -1)
	i := slices.IndexFunc(links, func(link [][]byte) bool { return string(link[1]) == name })
	if i < 0 || i+1 == len(links) {
		return ""
	}
	anchor := "#" + string(links[i+1][1])
	if c.Source == challengeList {
		return anchor
	}
	return c.root(l) + l.directory() + pageURL(challengeList) + anchor
}

// bookVersion matches a passage that the book replaces. Its group is the replacement, which may be
// empty. Other programs hide the two comments, and show the text between them:
//
//	<!-- book: Play below. -->Run `make book` to play.<!-- /book -->
var bookVersion = regexp.MustCompile(`(?s)<!-- book: (.*?) ?-->.*?<!-- /book -->`)

// forBook returns a page as the book shows it.
func forBook(text []byte) []byte { return bookVersion.ReplaceAll(text, []byte("$1")) }
