// The words used in the format and by the commands that show hints, for each language.

package hint

import "strings"

// Language holds the words that differ between a handout and its translation.
type Language struct {
	// Words used in the format.
	Hints      string    // the section heading
	Hint       string    // the first word of a hint's heading
	Tiers      [3]string // each reveals more than the last
	CommonBugs string    // the section heading
	SeeItRun   string    // the section heading
	Colon      string    // includes the trailing space, if the language uses one

	// Messages used by the commands and the book. Those containing % are format strings.
	ListTitle     string // takes the stage and its title
	SeeOne        string
	SeeBugs       string
	SeeOutline    string
	Walkthroughs  string // a heading
	LastHints     string
	NextTier      string // takes the tier name
	NoMoreTiers   string // takes the command
	Scene         string // takes the title and the stage
	Outdated      string // takes the stage
	Challenges    string
	OtherLanguage string // takes the stage
}

// English is the language of the original handouts.
var English = Language{
	Hints:      "Hints",
	Hint:       "Hint",
	Tiers:      [3]string{"Nudge", "Idea", "Approach"},
	CommonBugs: "Common bugs",
	SeeItRun:   "See it run",
	Colon:      ": ",

	ListTitle:     "Hints for %s, %s",
	SeeOne:        "To see one",
	SeeBugs:       "Symptoms and their likely causes",
	SeeOutline:    "The reference's helpers as stubs",
	Walkthroughs:  "Walkthroughs",
	LastHints:     "The last hints are the walkthroughs. Each gives away the steps of a function.",
	NextTier:      "Still stuck? The %s",
	NoMoreTiers:   "Still stuck? %s lists help that gives away more.",
	Scene:         "Scene: **%s.** `make book` draws each step, and `make scenes STAGE=%s` runs them on your code.",
	Challenges:    "`make book` has the challenges.",
	OtherLanguage: "中文：`LANG=zh_CN.UTF-8 make read STAGE=%s`",
}

var chinese = Language{
	Hints:      "提示",
	Hint:       "提示",
	Tiers:      [3]string{"启发", "思路", "做法"},
	CommonBugs: "常见 bug",
	SeeItRun:   "运行看看",
	Colon:      "：",

	ListTitle:     "%s 的提示（%s）",
	SeeOne:        "查看其中一条",
	SeeBugs:       "现象及其可能的原因",
	SeeOutline:    "以桩函数的形式加入参考实现的辅助函数",
	Walkthroughs:  "分步讲解",
	LastHints:     "最后一级提示是分步讲解（英文），每篇给出一个函数的实现步骤。",
	NextTier:      "还没解决？查看%s",
	NoMoreTiers:   "还没解决？%s 会列出更详细的提示。",
	Scene:         "场景：**%s**。`make book` 会画出每一步，`make scenes STAGE=%s` 会用你的代码运行这些步骤。",
	Outdated:      "**英文原文已更新，本页译文可能已过时**。查看原文：`LC_ALL=C make read STAGE=%s`",
	Challenges:    "运行 `make book` 即可打开这些挑战。",
	OtherLanguage: "English: `LC_ALL=C make read STAGE=%s`",
}

// LanguageOf returns the language of a handout or chapter. It detects Chinese from the hints
// heading or from the line of language links, where the page's own language is not a link.
func LanguageOf(handout string) Language {
	if strings.Contains(handout, "\n## "+chinese.Hints+"\n") || strings.Contains(handout, " · 中文\n") {
		return chinese
	}
	return English
}
