// Tests that no mistyped flag counts as data, and that data which looks like a flag is reachable.

package shell

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// wrongDashes is what people type or paste instead of two hyphens.
var wrongDashes = []string{
	"-", "---", "–", "—", "––", "-–", "—-", "‐‐", "‑‑", "−", "−−", "－－", "ーー", "\u00ad\u00ad",
	"\u00a0--", "\u200b--", "\ufeff-", "“--", "-\u200b-", "-=",
}

// mistype returns wrong spellings of a flag's name and dashes.
func mistype(name string) []string {
	typos := []string{"--" + strings.ToUpper(name), "-" + strings.ToUpper(name), "-" + name[:1], "--" + name + ":"}
	for _, dashes := range wrongDashes {
		typos = append(typos, dashes+name)
	}
	for _, i := range []int{0, len(name) - 1} {
		for _, wrong := range []string{name[:i] + name[i+1:], name[:i+1] + name[i:], name[:i] + "x" + name[i+1:]} {
			typos = append(typos, "--"+wrong, "-"+wrong)
		}
	}
	return typos
}

// withValue returns the ways to give a flag its value, after the given spelling of its name.
func withValue(f flag, spelling string) [][]string {
	value := map[string]string{"SECONDS": "60", "P": "user:", "PATH": "file"}[f.value]
	switch {
	case f.value == "":
		return [][]string{{spelling}, {spelling + "=true"}}
	case value == "":
		value = "1"
	}
	return [][]string{
		{spelling, value}, {spelling + "=" + value}, {spelling + "=", value}, {spelling, "=" + value},
		{spelling, "=", value},
	}
}

// routes are the ways in which words reach a shell. The terminal and the live page call RunTyped.
var routes = map[string]func(t *testing.T, s *Shell, words []string) error{
	"command line": func(t *testing.T, s *Shell, words []string) error { return s.RunArgs(t.Context(), words) },
	"prompt": func(t *testing.T, s *Shell, words []string) error {
		return s.RunTyped(t.Context(), t.Context(), strings.Join(words, " "))
	},
	"pipe": func(t *testing.T, s *Shell, words []string) error {
		return s.RunPipe(t.Context(), strings.NewReader(strings.Join(words, " ")))
	},
}

// effect runs words on a new cluster. It returns the cluster's state, and the output of a command
// that succeeds.
func effect(t *testing.T, route string, words []string) (state string, err error) {
	m := newMemoryCluster()
	m.pairs = map[string]string{"1": "2", "=user:": "", "cart": "", "user:1": "", "張": ""}
	var out bytes.Buffer
	s := m.shell(&out, new(bytes.Buffer), textOutput)
	if err = routes[route](t, s, words); err != nil {
		out.Reset()
	}
	return fmt.Sprint(m.pairs, m.ttls, m.commands, m.splitKeys, out.String()), err
}

// eachPosition calls try with a function that inserts words into a command, for each number of
// arguments up to three and each position among them.
func eachPosition(c command, try func(insert func(...string) []string)) {
	for count := 0; count <= 3 && (count <= c.max || c.max < 0); count++ {
		words := []string{c.name, "1", "2", "3"}[:1+count]
		for at := 1; at <= len(words); at++ {
			try(func(extra ...string) []string { return slices.Concat(words[:at], extra, words[at:]) })
		}
	}
}

func TestMistypedFlagDoesWhatWasMeantOrNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("file", nil, 0o600))
	untouched, _ := effect(t, "prompt", nil)
	for _, c := range newTable(&fakeProcesses{}) {
		for _, f := range c.flags {
			eachPosition(c, func(insert func(...string) []string) {
				for route := range routes {
					meant, err := effect(t, route, insert(withValue(f, "--"+f.name)[0]...))
					var typos [][]string
					for _, spelling := range mistype(f.name) {
						typos = append(typos, withValue(f, spelling)...)
					}
					if err == nil { // otherwise these words may be another command, such as "put -- ttl 60"
						typos = append(typos, append([]string{"--"}, withValue(f, f.name)[0]...))
					}
					for _, typo := range typos {
						got, err := effect(t, route, insert(typo...))
						want := meant
						if err != nil {
							want = untouched
						}
						require.Equal(t, want, got, "%s: %q: %v", route, insert(typo...), err)
					}
				}
			})
		}
	}
}

func TestFlagOfAnotherCommandIsRefused(t *testing.T) {
	all := newTable(&fakeProcesses{})
	names := map[string]bool{"json": true, "scheduler": true, "help": true}
	for _, c := range all {
		for _, f := range c.flags {
			names[f.name] = true
		}
	}
	for _, c := range all {
		for name := range names {
			if _, isItsOwn := c.flag("--" + name); isItsOwn {
				continue
			}
			eachPosition(c, func(insert func(...string) []string) {
				for _, dashes := range []string{"--", "-", "—"} {
					words, err := ParseWords(strings.Join(insert(dashes+name), " "))
					require.NoError(t, err)
					_, err = c.parse(words[1:])
					require.ErrorIs(t, err, errUnknownFlag, "%q", insert(dashes+name))
				}
			})
		}
	}
}

func TestMistypedPrefixDeletesNothingAndIsCorrected(t *testing.T) {
	for _, typo := range []string{"-prefix", "—prefix", "--prefx", " --prefix", "prefix", "Prefix=", "/prefix"} {
		m := withPairs(1)
		_, err := runArgs(t, m, "", "delete-range", typo, "user:")
		assert.ErrorContains(t, err, "did you mean --prefix?", typo)
		assert.Len(t, m.pairs, 1, typo)
	}
}

func TestPrefixFlagAfterTheEndOfFlagsDeletesNothing(t *testing.T) {
	for _, typo := range []string{"--prefix", "-prefix", "--prefix=a"} {
		m := withPairs(1)
		_, err := runArgs(t, m, "", "delete-range", "--", typo, "user:")
		assert.ErrorContains(t, err, "did you mean --prefix?", typo)
		assert.Len(t, m.pairs, 1, typo)
	}
}

func TestFlagAfterANoBreakSpaceIsNotPartOfAValue(t *testing.T) {
	assert.Contains(t, runLines(t, newMemoryCluster(), "put a 1\u00a0--ttl=60"), "put has no flag")
}

func TestNegativeNumbersAndPlainWordsAreData(t *testing.T) {
	for _, word := range []string{"-", "-5", "-0.5", "-.5", "-1e9", "−5", "- milk", "a-b", "a--b", "file", "ttl"} {
		for _, args := range [][]string{{"put", word, word}, {"put", "--", word, word}} {
			m := newMemoryCluster()
			_, err := runArgs(t, m, "", args...)
			require.NoError(t, err)
			assert.Equal(t, map[string]string{word: word}, m.pairs)
		}
	}
}

func TestKeyThatLooksLikeAFlagIsReachable(t *testing.T) {
	for _, key := range append(mistype("prefix"), "--prefix", "--") {
		m := newMemoryCluster()
		_, err := runArgs(t, m, "", "put", "--", key, "1")
		require.NoError(t, err)
		typed := Quote([]byte(key))
		assert.Equal(t, "1\n1\n", runLines(t, m, "get "+typed, "get -- "+key), key)
		assert.Equal(t, "OK\n", runLines(t, m, "delete-range --prefix="+typed), key)
		assert.Empty(t, m.pairs, key)
	}
}

func TestBoundThatIsAFlagsNameIsReachable(t *testing.T) {
	for _, start := range []string{`\x70refix`, `"prefix"`} {
		m := newMemoryCluster()
		assert.Equal(t, "OK\nOK\n", runLines(t, m, "put prefix 1", "delete-range "+start+" q"))
		assert.Empty(t, m.pairs)
	}
}
