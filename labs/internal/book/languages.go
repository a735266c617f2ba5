// The texts of the site itself, by language.

package book

// language holds the labels of the user interface in one language.
type language struct {
	Code          string // ISO 639-1, as in README.de.md
	Name          string // in the language itself, for the menu
	Guide         string // heading of the guide's pages
	Optimizations string // heading of the pages about optimizations
	Course        string // heading of the handouts
	Previous      string
	Next          string
	Search        string
	Menu          string
	Untranslated  string // shown above an English text
}

// english is the language of every page without a translation.
var english = language{
	Code: "en", Name: "English", Guide: "The guide", Optimizations: "Optimizations", Course: "The course",
	Previous: "Previous", Next: "Next", Search: "Search", Menu: "Contents",
}

// translations lists the other languages. A language appears in the book when one of its pages exists.
var translations = []language{
	{
		Code: "de", Name: "Deutsch", Guide: "Die Anleitung", Optimizations: "Optimierungen", Course: "Der Kurs",
		Previous: "Zurück", Next: "Weiter", Search: "Suchen", Menu: "Inhalt",
		Untranslated: "Diese Seite ist noch nicht übersetzt.",
	},
}
