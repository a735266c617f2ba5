// The texts of the site itself, by language.

package book

// The parts of the book, in order. doc/README.md assigns its pages to a part by listing them under
// a heading of this name.
const (
	partCourse        = "The course"
	partArchitecture  = "Architecture"
	partOptimizations = "Optimizations"
	partTesting       = "Testing"
	partApplications  = "Applications"
	partOperations    = "Operations"
	partReference     = "Reference"
)

// language holds the labels of the user interface in one language.
type language struct {
	Code         string            // ISO 639-1, as in README.zh.md
	Name         string            // in the language itself, for the menu
	Parts        map[string]string // the headings of the menu's parts, by their English names
	Previous     string
	Next         string
	Search       string
	Menu         string
	Sections     string // the heading of a page's table of contents
	Skip         string // the link past the menu
	Copy, Copied string // the button of a block of code, before and after a click
	Untranslated string // shown above an English text
	Outdated     string // shown above a translation whose English page has changed
	Original     string // the text of the link to that page

	NextChallenge, ToCourse string // the link after a win, and after the last win
}

// english is the language of every page without a translation.
var english = language{
	Code:     "en",
	Name:     "English",
	Previous: "Previous",
	Next:     "Next",
	Search:   "Search",
	Menu:     "Contents",
	Sections: "On this page",
	Skip:     "Skip to content",
	Copy:     "Copy",
	Copied:   "Copied",

	NextChallenge: "Next challenge",
	ToCourse:      "Build it yourself: the course",
}

// translations lists the other languages. A language appears in the book when one of its pages
// exists.
var translations = []language{
	{
		Code: "zh", Name: "中文",
		Parts: map[string]string{
			partCourse:        "课程",
			partArchitecture:  "架构",
			partOptimizations: "性能优化",
			partTesting:       "测试",
			partApplications:  "应用",
			partOperations:    "部署与运维",
			partReference:     "参考",
		},
		Previous: "上一页", Next: "下一页", Search: "搜索", Menu: "目录", Untranslated: "本页暂无中文版，以下为英文原文。",
		Sections: "本页内容", Skip: "跳到正文", Copy: "复制", Copied: "已复制",
		Outdated: "英文原文已更新，本页译文可能已过时。", Original: "查看英文原文",
		NextChallenge: "下一个挑战", ToCourse: "亲手实现：进入课程",
	},
}
