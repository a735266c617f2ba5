// Tests of how the shell handles a typed line: parsing and quoting words, suggestions, and
// completion.

package shell

import (
	"fmt"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParseWords(t *testing.T) {
	for line, want := range map[string][]string{
		``:                          nil,
		`   `:                       nil,
		`get a`:                     {"get", "a"},
		"  put\ta  1 \r":            {"put", "a", "1"},
		`put "hello world" 'a"b'`:   {"put", "hello world", `a"b`},
		`put "" ''`:                 {"put", "", ""},
		`{"a":1} it's a"b c"d`:      {`{"a":1}`, "it's", `a"b`, `c"d`},
		`'C:\temp\x41\' --a='b c'`:  {`C:\temp\x41\`, "--a=b c"},
		`a="b c"`:                   {`a="b`, `c"`},
		`\x00\xff`:                  {"\x00\xff"},
		`"\x41\n\t\\\"\'\0\u00eb"`:  {"A\n\t\\\"'\x00ë"},
		`get a # a comment`:         {"get", "a"},
		`# put a 1`:                 nil,
		`get a#b "#c" #`:            {"get", "a#b", "#c"},
		"put k \"line\nbreak\"":     {"put", "k", "line\nbreak"},
		`put schlüssel "日本"`:        {"put", "schlüssel", "日本"},
		"#caf\xe9":                  nil,
		`scan --limit=3 --keys "a"`: {"scan", "--limit=3", "--keys", "a"},
	} {
		words, err := ParseWords(line)
		require.NoError(t, err, "%q", line)
		var got []string
		for _, w := range words {
			got = append(got, w.Text)
		}
		assert.Equal(t, want, got, "%q", line)
	}
}

func TestParseErrorsNameTheColumn(t *testing.T) {
	for line, want := range map[string]string{
		`put "a`:        "column 5: unclosed quote \"",
		`put 'a"`:       "column 5: unclosed quote '",
		`get \x4`:       "column 5",
		`get a\xzz`:     "column 5",
		`get "\q"`:      `column 5: invalid escape \q`,
		`get "\012"`:    `column 5: invalid escape \0`,
		`get "\ud800"`:  `column 5: invalid escape \u`,
		`get a\`:        "column 5",
		`put 张 C:\temp`: `column 7: invalid escape \t: write \xNN for a byte, or put the word in single quotes`,
		`get "a"b`:      "column 5: text follows the closing quote",
		`scan #a`:       "column 6: a word begins with #",
		"get caf\xe9":   "column 5: the text isn't UTF-8",
	} {
		_, err := ParseWords(line)
		assert.ErrorContains(t, err, want, line)
	}
}

func TestQuoteRoundTrips(t *testing.T) {
	for in, want := range map[string]string{
		"":             `""`,
		"a":            `a`,
		"a b":          `"a b"`,
		"a\x00b":       `a\x00b`,
		"\n":           `\x0a`,
		`"`:            `'"'`,
		`{"a":1}`:      `{"a":1}`,
		`{"a": 1}`:     `'{"a": 1}'`,
		"-5":           `-5`,
		`\x41`:         `'\x41'`,
		"#a":           `"#a"`,
		"--keys":       `"--keys"`,
		"-keys":        `"-keys"`,
		"ü":            `ü`,
		"张三":           `张三`,
		"张\xe4\xb8":    `张\xe4\xb8`,
		"\u3000\u202e": `\xe3\x80\x80\xe2\x80\xae`, // a wide space and a text direction override
		"it's ok":      `"it's ok"`,
	} {
		assert.Equal(t, want, Quote([]byte(in)), "Quote(%q)", in)
	}
	for b := range 256 {
		checkRoundTrip(t, string([]byte{byte(b)}))
		checkRoundTrip(t, string([]byte{'a', byte(b), ' '}))
	}
}

func FuzzWhatIsShownCanBeTypedBack(f *testing.F) {
	for _, seed := range []string{"", "a", " ", "#", "-", `\`, `"'`, "\xff\x00"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) { checkRoundTrip(t, text) })
}

// checkRoundTrip checks that Quote turns text into one word of printable UTF-8 and that ParseWords
// turns that word back into text. The word is placed between two others, as in a command.
func checkRoundTrip(t *testing.T, text string) {
	t.Helper()
	shown := Quote([]byte(text))
	words, err := ParseWords("x " + shown + " y")
	require.NoError(t, err, "%q is shown as %s", text, shown)
	require.Len(t, words, 3, "%q is shown as %s", text, shown)
	assert.Equal(t, text, words[1].Text, "%q is shown as %s", text, shown)
	if LooksLikeFlag(text) {
		assert.True(t, words[1].Quoted, "%q is shown as %s, which would be parsed as a flag", text, shown)
	}
	isInvisible := func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }
	assert.False(t, strings.ContainsFunc(shown, isInvisible),
		"%q is shown as %q, with invisible characters", text, shown)
}

func FuzzNoLinePanics(f *testing.F) {
	f.Add(`put "a" \x`)
	f.Fuzz(func(_ *testing.T, line string) {
		words, err := ParseWords(line)
		if err == nil && len(words) > 0 {
			if c, err := newTable(nil).find(words[0].Text); err == nil {
				_, _ = c.parse(words[1:])
			}
		}
		newTable(nil).complete(line)
	})
}

func TestMisspelledCommandIsSuggested(t *testing.T) {
	for typed, want := range map[string]string{
		"gte":       "get",
		"ptu":       "put",
		"sacn":      "scan",
		"delet":     "delete",
		"batchput":  "batch-put",
		"store":     "stores",
		"hlep":      "help",
		"exti":      "exit",
		"xyzzy":     "",
		"":          "",
		"checksums": "checksum",
	} {
		_, err := newTable(nil).find(typed)
		require.Error(t, err, typed)
		if want == "" {
			assert.NotContains(t, err.Error(), "did you mean", typed)
		} else {
			assert.ErrorContains(t, err, fmt.Sprintf("did you mean %s?", want), typed)
		}
	}
}

func TestCompletion(t *testing.T) {
	for line, want := range map[string]string{
		"": "put get scan rscan delete delete-range cas ttl batch-get batch-put batch-delete checksum " +
			"export import cf begin commit rollback lock mvcc " +
			"status members stores drain undrain remove-store tso failpoint regions region split merge transfer " +
			"add-peer remove-peer move check log help quit",
		"g":                  "get",
		"del":                "delete delete-range",
		"help sc":            "scan",
		"scan a --":          "--limit --keys --prefix",
		"put a 1 --t":        "--ttl",
		"get a":              "",
		"scan --limit 3 --k": "--keys",
		"nonsense --":        "",
		"cf ":                "default lock write",
		"cf l":               "lock",
		"cf lock ":           "",
	} {
		candidates, _ := newTable(nil).complete(line)
		assert.Equal(t, want, strings.Join(candidates, " "), line)
	}
}
