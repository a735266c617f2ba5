// Tests for the regular expressions that mean something else in Go than in MongoDB.

package main

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"tinykv/examples/internal/testcluster"
)

func TestRegularExpressionsFollowPCRE(t *testing.T) {
	for _, c := range []struct {
		pattern, options, text string
		want                   bool
	}{
		{`^a$`, "", "a\n", true},
		{`a$\n`, "", "a\n", true},
		{`a$`, "", "a\n\n", false},
		{`a$`, "", "a\nb", false},
		{`a\z`, "", "a\n", false},
		{`a[$]`, "", "a\n", false},
		{`^$`, "m", "a\n", false},
		{`^$`, "m", "a\n\n", true},
		{`\s`, "", "\v", true},
		{`[^\S]`, "", "\v", true},
		{`\v`, "", "\r", true},
		{`\\s`, "", `\s`, true},
	} {
		var args arguments
		test := args.regex(c.pattern, c.options)
		require.NoError(t, args.err)
		assert.Equal(t, c.want, test([]any{c.text}), "/%s/%s on %q", c.pattern, c.options, c.text)
	}
}

func TestGeneratedRegularExpressionsMatchAsInMongoDB(t *testing.T) {
	original := connect(t, startMongod(t)).Database("test")
	front := connect(t, startFront(t, testcluster.Start(t, 1))).Database("test")
	g := generator{rand.New(rand.NewPCG(*seed, 0))}
	join := func(parts ...string) (text string) {
		for range g.IntN(5) {
			text += pick(g, parts...)
		}
		return text
	}
	var docs []bson.D
	for id := range 60 {
		docs = append(docs, document("_id", id, "a", join("a", "A", "é", "\n", "\n", "\r", "\v")))
	}
	for _, db := range []*mongo.Database{original, front} {
		_, err := db.Collection("c").InsertMany(t.Context(), docs)
		require.NoError(t, err)
	}
	for range *commandCount / 10 {
		pattern := join("a", "é", "a*", ".", "^", "$", "$", `\n`,
			`\z`, `\A`, `\b`, `\B`, `\s`, `\S+`, `[\va]`, "|", "(a|$)")
		regex := bson.Regex{Pattern: pattern, Options: pick(g, "", "", "m", "s", "i")}
		count := document("count", "c", "query", document("a", regex))
		require.Equal(t, result(t.Context(), original, count), result(t.Context(), front, count),
			"%v\nreplay: go test ./mongo -run '%s$' -commands %d -seed %d", regex, t.Name(), *commandCount, *seed)
	}
}
