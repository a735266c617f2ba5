// Tests of what a comparison with Redis can't show: multiple fronts, the sweeper, limits, and lost
// replies.

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/examples/internal/testcluster"
)

// Two fronts run MULTI blocks concurrently. Each block reads the key that the other writes. Under
// snapshot isolation alone, both could see an empty database, which is write skew. In a serial
// order, exactly one block sees the other's write.
func TestMirroredBlocksNeverBothSeeTheOldState(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	first := dial(t, startFront(t, cluster))
	second := dial(t, startFront(t, cluster))
	for _, block := range []string{"exists OTHER; set OWN 1", "hlen OTHER; hset OWN f 1", "dbsize; set OWN 1"} {
		for range 30 { // the two transactions don't always overlap
			first.doAll("flushall; multi; " + strings.NewReplacer("OWN", "x", "OTHER", "y").Replace(block))
			second.doAll("multi; " + strings.NewReplacer("OWN", "y", "OTHER", "x").Replace(block))
			first.send("exec\r\n")
			second.send("exec\r\n")
			firstSaw := first.receive().([]any)[0]
			secondSaw := second.receive().([]any)[0]
			require.ElementsMatch(t, []any{":0", ":1"}, []any{firstSaw, secondSaw}, block)
		}
	}
}

// Many clients of one front increment the same key concurrently. The front's latch serializes them,
// so no transaction conflicts and has to retry. The test counts how often the handler runs.
func TestCommandsOnAHotKeyNeedOneAttemptEach(t *testing.T) {
	const clients = 32
	s := newServer(testcluster.Start(t, 1).Client)
	incr, err := parseRequest([]string{"incr", "hot"})
	require.NoError(t, err)
	var attempts atomic.Int64
	run := incr.run
	incr.run = func(c *call) reply {
		attempts.Add(1)
		return run(c)
	}
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			_, err := (&session{server: s}).execute(t.Context(), []request{incr}, nil)
			assert.NoError(t, err)
		})
	}
	all.Wait()
	assert.EqualValues(t, clients, attempts.Load())
}

// In each case, another client modifies the watched key but leaves it with the same contents as
// before. EXEC must still fail, which it reports with a nil array.
func TestWatchNoticesChangesThatLeaveNoTrace(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	watcher := dial(t, startFront(t, cluster))
	other := dial(t, startFront(t, cluster))
	for before, change := range map[string]string{
		"del k":           "set k 1; del k",
		"set k 1":         "set k 1",
		"del k; sadd k a": "sadd k b; srem k b",
	} {
		watcher.doAll(before + "; watch k")
		other.doAll(change)
		assert.Equal(t, "nil array", watcher.doAll("multi; ping; exec"), "%s; then %s", before, change)
	}
}

func TestWatchNoticesExpiry(t *testing.T) {
	c := dial(t, testcluster.Serve(t, unswept{newServer(testcluster.Start(t, 1).Client)}))
	// The key must exist when it is watched. On a slow machine it may expire first; if so, try
	// again.
	for existed := false; !existed; {
		existed = c.doAll("unwatch; set k 1 px 300; watch k; exists k") == ":1"
	}
	require.Eventually(t, func() bool { return c.do("exists", "k") == ":0" }, testcluster.Timeout, 20*time.Millisecond)
	assert.Equal(t, "nil array", c.doAll("multi; ping; exec"))
}

// unswept is a front without a sweeper.
type unswept struct{ *server }

func (unswept) Sweep(context.Context) (bool, error) { return false, nil }

// numbered appends the arguments "0" through n-1 to a command.
func numbered(command []string, n int) []string {
	for i := range n {
		command = append(command, fmt.Sprint(i))
	}
	return command
}

func TestDeleteLeavesTheElementsToTheSweeper(t *testing.T) {
	const size = 2*sweptElements + 1 // the sweeper needs three steps
	cluster := testcluster.Start(t, 1)
	c := dial(t, testcluster.Serve(t, unswept{newServer(cluster.Client)}))
	c.do(numbered([]string{"sadd", "large"}, size)...)
	assert.Equal(t, ":1", c.doAll("del large; sadd large new; scard large"))
	assert.Len(t, storedPairs(t, cluster.Client, elementPrefix), size+1, "before the sweep")
	sweepAll(t, cluster.Client)
	assert.Len(t, dataPairs(t, cluster.Client), 2, "after the sweep: the new set and its member")
}

// A string and a renamed sorted set expire after a millisecond. A third key has its expiry removed.
// At the end, only the third key's meta pair may remain.
func TestSweeperFreesExpiredKeys(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	c := dial(t, startFront(t, cluster))
	c.doAll("multi; set s 1 px 1; zadd z 1 a; pexpire z 1; rename z renamed; set kept 1 px 1; persist kept; exec")
	assert.Eventually(t, func() bool { return len(dataPairs(t, cluster.Client)) == 1 },
		testcluster.Timeout, 50*time.Millisecond)
	assert.Equal(t, []any{"$kept"}, c.do("keys", "*"))
}

// The pages of one SSCAN come from two fronts alternately and must add up to the whole set.
func TestAnyFrontContinuesAScan(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	fronts := []*connection{dial(t, startFront(t, cluster)), dial(t, startFront(t, cluster))}
	fronts[0].do(numbered([]string{"sadd", "s"}, 100)...)
	want := fronts[0].do("smembers", "s")
	var got []any
	for i, cursor := 0, "0"; i == 0 || cursor != "0"; i++ {
		const pageSize = 7
		page := fronts[i%2].do("sscan", "s", cursor, "count", fmt.Sprint(pageSize)).([]any)
		cursor = page[0].(string)[1:] // without the type byte
		members := page[1].([]any)
		got = append(got, members...)
		require.LessOrEqual(t, len(members), pageSize)
	}
	assert.ElementsMatch(t, want, got)
}

func TestOversizedCommandIsRefusedAndWritesNothing(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	c := dial(t, startFront(t, cluster))
	long := strings.Repeat("x", maxKeyBytes) // too long, because the stored key also has a prefix
	huge := strings.Repeat("x", maxValueBytes+1)
	for _, words := range [][]string{
		{"mset", "a", "1", "b", huge}, {"mset", "a", "1", long, "2"}, {"hset", "h", "a", "1", long, "2"},
		{"setrange", "a", fmt.Sprint(maxValueBytes), "x"},
	} {
		assert.Regexp(t, "^-ERR ", c.do(words...), "%.20q", words)
	}
	c.doAll("multi; set a 1")
	c.do("set", "b", huge)
	assert.Regexp(t, "^-EXECABORT ", c.do("exec"))
	assert.Empty(t, dataPairs(t, cluster.Client))
	assert.Equal(t, "+OK", c.do("set", "largest", huge[1:]))
}

func TestMalformedMessageClosesOnlyItsConnection(t *testing.T) {
	addr := startFront(t, testcluster.Start(t, 1))
	for message, want := range map[string]string{
		"*x\r\n":                          "invalid multibulk length",
		"*9223372036854775807\r\n":        "invalid multibulk length",
		"*1\r\n$9223372036854775807\r\n":  "invalid bulk length",
		"*1\r\n$-1\r\n":                   "invalid bulk length",
		"*1\r\nping\r\n":                  "expected '$', got 'p'",
		"set \"a b\r\n":                   "unbalanced quotes in request",
		strings.Repeat("x", maxLineBytes): "too big inline request",
	} {
		c := dial(t, addr)
		c.send("ping\r\n" + message)
		rest, err := io.ReadAll(c.in)
		require.NoError(t, err)
		assert.Equal(t, "+PONG\r\n-ERR Protocol error: "+want+"\r\n", string(rest))
	}
}

// A web page can make a browser post a request to the front with a command in the body. The front
// must close the connection before it reaches the body.
func TestWebPageCannotSendCommands(t *testing.T) {
	addr := startFront(t, testcluster.Start(t, 1))
	page := dial(t, addr)
	page.send("POST / HTTP/1.1\r\nHost: localhost\r\n\r\nset a 1\r\n")
	_, _ = io.ReadAll(page.in) // until it is closed or reset
	assert.Equal(t, "nil", dial(t, addr).do("get", "a"))
}

// The INCR commits, but the commit's reply is lost. At that point the test cancels the command's
// context, so the front can't find out what happened. It must say so and must not increment again.
func TestUnknownOutcomeIsReportedAndNotRepeated(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	s := session{server: newServer(cluster.LosingClient(t, giveUp))}
	assert.Regexp(t, "^-UNDETERMINED ", s.handle(ctx, []string{"incr", "n"}))
	assert.Equal(t, "$1", dial(t, startFront(t, cluster)).do("get", "n"))
}

func TestGuideListsEveryCommand(t *testing.T) {
	page, err := os.ReadFile("../../doc/applications/redis.md")
	require.NoError(t, err)
	for name := range commands {
		assert.Regexp(t, `\b`+strings.ToUpper(name)+`\b`, string(page))
	}
}
