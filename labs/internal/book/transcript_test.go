package book

import (
	"html"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTranscriptMarksWhatIsTyped(t *testing.T) {
	typed := regexp.MustCompile(`<kbd data-terminal="(\w*)">(.*)</kbd>`)
	for code, want := range map[string][]string{
		"$ make \\\n  play\nOK\n":                {":make \\", ":  play"},
		"$ cat <<'EOF'\n$ a\n\nEOF\nb\n":         {":cat <<'EOF'", ":$ a", ":", ":EOF"},
		"$ cat <<<word\nword\n":                  {":cat <<<word"},
		"tinykv*> put a <<b\nOK\n":               {"tinykv:put a <<b"},
		"mysql 2> SELECT\n    -> 1;\n1\n -> x\n": {"mysql:SELECT", "mysql:1;"},
		"one> get a\n1\ntwo> get <b>\n":          {"one:get a", "two:get <b>"},
	} {
		var got []string
		for _, match := range typed.FindAllStringSubmatch(transcript(code), -1) {
			got = append(got, match[1]+":"+html.UnescapeString(match[2]))
		}
		assert.Equal(t, want, got, code)
	}
}
