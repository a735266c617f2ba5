// These tests send generated commands to the front and to redis-server. The replies must match.

package main

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/examples/internal/testcluster"
	"tinykv/internal/prerequisite"
)

var (
	commandCount = flag.Int("commands", 8000, "how many generated commands are compared with redis-server")
	seed         = flag.Uint64("seed", 1, "of the generated commands")
)

// templates has one string per line below. Within a line, command templates are separated by
// semicolons. An uppercase word is replaced by one of its choices, which may be several words or
// none. A repeated template or choice is picked more often.
var templates = strings.Split(
	`del KEY MAYBEKEY; unlink KEY; exists KEY MAYBEKEY; type KEY; rename KEY KEY; renamenx KEY KEY
expire KEY SECONDS WHEN WHEN; pexpire KEY MILLIS WHEN; expireat KEY ATSECONDS WHEN WHEN; pexpireat KEY ATMILLIS WHEN
ttl KEY; pttl KEY; expiretime KEY; pexpiretime KEY; persist KEY; keys PATTERN; dbsize; scan 0 count 1000 SCANOPTION SCANOPTION
ping; ping VALUE; echo VALUE; select BADDB; nosuchcommand VALUE VALUE; flushdb FLUSHMODE
multi; exec; exec; exec; exec; exec; exec; discard; watch KEY MAYBEKEY; watch KEY; unwatch; multi
get STR; mget KEY STR; strlen STR; getrange STR INDEX INDEX; set STR VALUE; set STR VALUE SETOPTION SETOPTION SETOPTION; setnx STR VALUE
setex STR SECONDS VALUE; psetex STR MILLIS VALUE; mset STR VALUE STR VALUE; msetnx STR VALUE STR VALUE; getset STR VALUE; getdel STR
getex STR SETOPTION SETOPTION; append STR VALUE; setrange STR OFFSET VALUE; incr STR; decr STR; incrby STR INT; decrby STR INT
incrbyfloat STR FLOAT; set STR INT; set STR FLOAT
hget HASH NAME; hmget HASH NAME NAME; hstrlen HASH NAME; hexists HASH NAME; hlen HASH; hgetall HASH; hkeys HASH; hvals HASH
hscan HASH 0 count 1000 SCANOPTION; hset HASH NAME VALUE NAME INT; hmset HASH NAME FLOAT; hsetnx HASH NAME VALUE; hdel HASH NAME NAME
hincrby HASH NAME INT; hincrbyfloat HASH NAME FLOAT
sismember SET NAME; smismember SET NAME NAME; scard SET; smembers SET; sunion SET SET; sinter SET SET; sdiff SET SET SET
sscan SET 0 count 1000 SCANOPTION; sadd SET NAME NAME NAME; sadd SET NAME NAME; srem SET NAME NAME; spop SET COUNT; smove SET SET NAME
sunionstore SET SET SET; sinterstore SET SET SET; sdiffstore SET SET SET
llen LIST; lindex LIST INDEX; lrange LIST INDEX INDEX; lrange LIST 0 -1; lpush LIST NAME NAME NAME; rpush LIST NAME NAME NAME VALUE
lpushx LIST NAME; rpushx LIST NAME NAME; lpop LIST COUNT; rpop LIST COUNT; lmove LIST LIST SIDE SIDE; rpoplpush LIST LIST
lset LIST INDEX NAME; ltrim LIST INDEX INDEX; linsert LIST WHERE NAME NAME; lrem LIST INDEX NAME
zcard ZSET; zscore ZSET NAME; zmscore ZSET NAME NAME; zrank ZSET NAME; zrevrank ZSET NAME; zcount ZSET BOUND BOUND
zrange ZSET INDEX INDEX RANGEOPTION RANGEOPTION; zrange ZSET BOUND BOUND byscore RANGEOPTION RANGEOPTION; zrange ZSET 0 -1 withscores
zrevrange ZSET INDEX INDEX RANGEOPTION; zrangebyscore ZSET BOUND BOUND RANGEOPTION RANGEOPTION
zrevrangebyscore ZSET BOUND BOUND RANGEOPTION RANGEOPTION; zscan ZSET 0 count 1000 SCANOPTION
zadd ZSET SCORE NAME SCORE NAME SCORE NAME; zadd ZSET ADDOPTION ADDOPTION SCORE NAME; zadd ZSET ADDOPTION SCORE NAME SCORE NAME
zincrby ZSET SCORE NAME; zrem ZSET NAME NAME; zremrangebyrank ZSET INDEX INDEX; zremrangebyscore ZSET BOUND BOUND
zpopmin ZSET COUNT; zpopmax ZSET COUNT
zadd lex 7 NAME 7 NAME 7 NAME; zlexcount LEXSET LEX LEX; zrange LEXSET LEX LEX bylex RANGEOPTION
zrangebylex LEXSET LEX LEX RANGEOPTION; zrevrangebylex LEXSET LEX LEX RANGEOPTION; zremrangebylex LEXSET LEX LEX
hello PROTOCOL; hello PROTOCOL setname name; client getname; config get databases`, "\n")

// choices maps an uppercase word to its replacements, separated by "|". A replacement may contain
// more uppercase words. generator.expand handles three words itself: EMPTY is the empty string,
// LATER is a long time to live, and PATTERN is a random pattern. Every expiry is in the past or far
// in the future, so no key expires while the test is using it.
var choices = map[string]string{
	"STR":         "s1|s2|s3|s1|s2|s3|KEY",
	"HASH":        "h1|h2|h1|h2|h1|KEY",
	"SET":         "t1|t2|t3|t1|t2|t3|KEY",
	"LIST":        "l1|l2|l1|l2|l1|KEY",
	"ZSET":        "z1|z2|z1|z2|z1|KEY",
	"KEY":         "s1|s2|s3|h1|h2|t1|t2|t3|l1|l2|z1|z2|EMPTY|\xff\x00",
	"MAYBEKEY":    "|KEY",
	"LEXSET":      "lex|ZSET",
	"PROTOCOL":    "2|3|3|4|x",
	"NAME":        "a|b|c|d|ab|a\x00|\xff|EMPTY|1|10",
	"VALUE":       "a|hello|EMPTY|\r\n|1|-5|007|1.5",
	"INT":         "1|2|-3|0|100|-7|9223372036854775807|-9223372036854775808|9223372036854775808|+1|-0",
	"FLOAT":       "1|0.5|-2.25|3e2|10|-1|.5|5.|0x10|inf|-Infinity|nan|1e5000|1e-5000|1_0|INEXACT",
	"SCORE":       "1|2|3|-1|0|2|0.1|1.5|-2.5|1e17|1e-7|123456789012345678|inf|-inf|+inf|nan|1e400|1e-400|5e-324|0x1p2",
	"INDEX":       "0|1|2|3|5|-1|-2|-3|-5|100|-100|0|-1|9223372036854775807|-9223372036854775808",
	"OFFSET":      "0|1|3|9|-1|9223372036854775807",
	"COUNT":       "||||0|1|2|3|9|-1",
	"SIDE":        "left|Right|right|up",
	"WHERE":       "before|After|after|beside",
	"BADDB":       "16|-1|x|4294967296",
	"BOUND":       "-inf|+inf|-inf|+inf|(inf|(-inf|0|(0|1|(1|2|(2|1.5|3|(|EMPTY|nan|1e400",
	"LEX":         "-|+|-|+|[a|(a|[b|(c|[|(|[ab|(\xff|[\xff|a|+a",
	"RANGEOPTION": "|||withscores|WithScores|rev|byscore|limit INDEX INDEX|limit 1 2|limit 1",
	"ADDOPTION":   "|nx|Xx|gt|lt|ch|incr",
	"SETOPTION":   "||||nx|Xx|get|keepttl|persist|ex SECONDS|px MILLIS|exat ATSECONDS|pxat ATMILLIS",
	"SCANOPTION":  "|match PATTERN|match PATTERN|type string|type ZSet|type EMPTY|count 0|count x",
	"FLUSHMODE":   "async|x|x|x|x|x|x|sync x",
	"WHEN":        "|||nx|xx|Gt|lt",
	"SECONDS":     "LATER|LATER|LATER|LATER|0|-1|9223372036854775807|9223372036854775|-9223372036854775808",
	"MILLIS":      "LATER|LATER|LATER|0|-1|9223372036854775807",
	"ATSECONDS":   "9000000000|9000000001|9100000000|9000000000|1|0|9223372036854776",
	"ATMILLIS":    "9000000000000|9000000000499|9000000000500|1|-1",
}

func init() {
	// INEXACT stands for INCRBYFLOAT operands whose sums are rounded. Redis rounds to its CPU's
	// long double, while the front always rounds to the x86 long double. The results match only on
	// amd64, so other CPUs use an operand that needs no rounding.
	choices["INEXACT"] = "0.25"
	if runtime.GOARCH == "amd64" {
		choices["INEXACT"] = "0.1|1e-18|-1e-30|123456789.123456789|1e25"
	}
}

// generator generates commands.
type generator struct{ *rand.Rand }

func (g generator) pick(items []string) string { return items[g.IntN(len(items))] }

// expand returns the words of a template, with each uppercase word replaced by a random choice.
func (g generator) expand(template string) (words []string) {
	for word := range strings.SplitSeq(template, " ") {
		switch options, known := choices[word]; {
		case word == "":
		case word == "EMPTY":
			words = append(words, "")
		case word == "LATER":
			// Two such times are either equal or at least 1e7 apart, so the delay between two
			// commands doesn't affect which expiry is later for the GT and LT options.
			words = append(words, strconv.Itoa(1e8+1e7*g.IntN(1e6)))
		case word == "PATTERN":
			pattern := ""
			for range g.IntN(5) {
				pattern += g.pick(strings.Fields(`* * * ? ? [ ] [^ - \ a b s h t 1 2 [a-h] [1-2]`))
			}
			words = append(words, pattern)
		case known:
			choice := g.pick(strings.Split(options, "|"))
			words = append(words, g.expand(choice)...)
		default:
			words = append(words, word)
		}
	}
	return words
}

// command returns a random command. One in eight is invalid: it is missing its last argument, has a
// bad argument, or has an extra one.
func (g generator) command(templates []string) []string {
	words := g.expand(g.pick(templates))
	junk := g.pick([]string{"junk", "", "nx", " 1"})
	last := len(words) - 1
	switch {
	case slices.Contains([]string{"hello", "client", "config"}, words[0]):
		return words // the front only partly implements these commands, so its errors differ
	case strings.HasSuffix(words[0], "scan"):
		return words // with a corrupt COUNT, each server might return a different subset
	case g.IntN(8) > 0:
		return words
	case g.IntN(3) == 0 && last > 0:
		return words[:last]
	case g.IntN(2) == 0 && last > 1:
		words[2+g.IntN(last-1)] = junk // any word after the name and the key
		return words
	default:
		return append(words, junk)
	}
}

func allTemplates() []string { return strings.Split(strings.Join(templates, "; "), "; ") }

// comparison holds a connection to the front (ours) and one to redis-server (theirs).
type comparison struct {
	ours, theirs *connection
	queued       []string // names of the commands in the open MULTI block; nil if none is open
}

// run sends a command to both servers and returns the front's reply as got and Redis's reply as
// want. It removes the allowed differences (see normalize).
func (c *comparison) run(words []string) (got, want any) {
	name := words[0]
	got = c.ours.do(words...)
	if name == "spop" {
		return got, c.popTheSame(words, got)
	}
	if slices.Equal(words, []string{"dbsize"}) { // Redis also counts expired keys it hasn't deleted yet
		words = []string{"eval", "return #redis.call('keys', '*')", "0"}
	}
	want = c.theirs.do(words...)

	// EXEC returns the replies to all the commands in its block. Remember their names so that each
	// reply can be normalized.
	switch {
	case name == "multi" && want == "+OK":
		c.queued = []string{}
	case want == "+QUEUED":
		c.queued = append(c.queued, name)
	case name == "exec" || (name == "discard" && want == "+OK"):
		results, executed := want.([]any)
		ours, _ := got.([]any)
		if executed && len(ours) == len(results) {
			for i, name := range c.queued {
				ours[i], results[i] = normalize(name, ours[i], results[i])
			}
		}
		c.queued = nil
	}
	return normalize(name, got, want)
}

// popTheSame handles SPOP, where the two servers would choose different members. Instead of sending
// SPOP to Redis, it removes the members in got, the front's reply, from Redis's set. It returns the
// expected reply, which is got itself if Redis could have given that reply.
func (c *comparison) popTheSame(words []string, got any) any {
	// With a count, the reply is an array (a set in RESP3). Without one, it is a single string.
	popped, counted := got.([]any)
	if set, isSet := got.(container); isSet {
		popped, counted = set.items, true
	}
	if text, _ := got.(string); strings.HasPrefix(text, "$") {
		popped = []any{got}
	}
	if len(popped) == 0 { // an error or an empty result involves no random choice
		return c.theirs.do(words...)
	}

	count := 1
	if counted {
		count, _ = strconv.Atoi(words[2])
	}
	key := words[1]
	sizeReply := c.theirs.do("scard", key).(string)
	size, _ := strconv.Atoi(sizeReply[1:]) // the first byte of a reply is its type
	for _, member := range popped {
		wasMember := c.theirs.do("srem", key, member.(string)[1:]) == ":1"
		if !wasMember || len(popped) != min(count, size) {
			return fmt.Sprintf("%d different members of the set", min(count, size))
		}
	}
	return got
}

// normalize removes the allowed differences between two replies to the named command: arbitrary
// ordering, the connection id, and the delay between the requests to the two servers.
func normalize(name string, got, want any) (any, any) {
	switch name {
	case "keys", "hkeys", "hvals", "smembers", "sunion", "sinter", "sdiff", "scan", "sscan":
		return sorted(got, 1), sorted(want, 1)
	case "hgetall", "hscan", "zscan":
		return sorted(got, 2), sorted(want, 2)
	case "hello":
		return withoutID(got), withoutID(want)
	case "ttl", "pttl", "expiretime", "pexpiretime":
		if differOnlyByDelay(name, got, want) {
			return want, want
		}
	}
	return got, want
}

// differOnlyByDelay reports whether the replies to TTL or a similar command differ only because the
// two servers received their requests at different times.
func differOnlyByDelay(name string, got, want any) bool {
	var ours, theirs int64
	fmt.Sscanf(fmt.Sprint(got, " ", want), ":%d :%d", &ours, &theirs)
	slack := int64(testcluster.Timeout.Seconds())
	fixedTime := int64(9e9) // the first choice for ATSECONDS
	if name[0] == 'p' {     // PTTL and PEXPIRETIME return milliseconds
		slack *= 1000
		fixedTime *= 1000
	}
	if strings.HasSuffix(name, "time") && theirs/slack == fixedTime/slack {
		return false // an expiry given as an absolute time must match exactly
	}
	bothAreTimes := ours > 0 && theirs > 0 // and not -1 (no expiry) or -2 (no key)
	distance := max(ours-theirs, theirs-ours)
	return bothAreTimes && distance < slack
}

// connectionID finds the id in a printed reply to HELLO, such as "$id", ":17".
var connectionID = regexp.MustCompile(`"\$id", ":\d+"`)

func withoutID(hello any) string { return connectionID.ReplaceAllString(fmt.Sprintf("%#v", hello), "") }

// sorted sorts the items in an array, a container, or the page in a scan reply. It keeps groups of
// groupSize items together, such as a field and its value.
func sorted(answer any, groupSize int) any {
	if c, isContainer := answer.(container); isContainer {
		return []any{c.kind, sorted(c.items, groupSize)}
	}
	items, isArray := answer.([]any)
	if !isArray {
		return answer
	}
	if len(items) == 2 {
		if page, isScan := items[1].([]any); isScan {
			return []any{items[0], sorted(page, groupSize)}
		}
	}
	var groups []string
	for group := range slices.Chunk(items, groupSize) {
		groups = append(groups, fmt.Sprintf("%q", group))
	}
	slices.Sort(groups)
	return groups
}

// Command streams run concurrently, one in each of Redis's numbered databases. Afterwards, FLUSHALL
// and the sweeper must free all stored data.
func TestGeneratedCommandsGetTheRepliesOfRedis(t *testing.T) {
	original := testcluster.StartOriginal(t, "redis-server", "--dir", "--bind", "127.0.0.1", "--save", "")
	if info := dial(t, original).do("info", "server").(string); !strings.Contains(info, "redis_version:7.0.") {
		prerequisite.Missing(t, "needs Redis 7.0, as in Debian 12: other versions have other options and error texts")
	}
	cluster := testcluster.Start(t, 1)
	addr := startFront(t, cluster)
	// The generated sorted sets are small, so only the second front gives them rank trees.
	addrs := []string{addr, testcluster.Serve(t, withShape(newServer(cluster.Client), tinyShape))}
	var streams sync.WaitGroup
	for db := range databases { // each database has its own sequence of commands
		streams.Go(func() {
			t.Run(fmt.Sprint("db", db), func(t *testing.T) {
				compareStream(t, comparison{ours: dial(t, addrs[db%2]), theirs: dial(t, original)}, db)
			})
		})
	}
	streams.Wait()

	// WATCH stores a placeholder for a missing key. FLUSHALL leaves placeholders to expire.
	require.Equal(t, "+OK", dial(t, addr).do("flushall"))
	sweepAll(t, cluster.Client)
	assert.Empty(t, storedPairs(t, cluster.Client, elementPrefix), "elements after FLUSHALL and a sweep")
	assert.Len(t, storedPairs(t, cluster.Client, expiryPrefix), len(storedPairs(t, cluster.Client, metaPrefix)),
		"only placeholders are left, each with one expiry")
}

// compareStream sends generated commands to one database on both servers and compares the replies.
func compareStream(t *testing.T, c comparison, db int) {
	g := generator{rand.New(rand.NewPCG(*seed, uint64(db)))}
	all := allTemplates()
	c.run([]string{"select", strconv.Itoa(db)})
	var recent []string // the latest commands, for the failure message
	for sent := 0; sent < *commandCount/databases; {
		words := g.command(all)
		if words[0] == "spop" && c.queued != nil {
			continue // popTheSame can't work inside a MULTI block
		}
		sent++
		recent = append(recent[max(len(recent)-30, 0):], fmt.Sprintf("%q", words))
		got, want := c.run(words)
		require.Equal(t, want, got,
			"command %d, after\n%s\nreplay: go test ./redis -run '%s$' -commands %d -seed %d",
			sent, strings.Join(recent, "\n"), t.Name(), *commandCount, *seed)
	}
}

func TestHelloChoosesTheTypesOfReplies(t *testing.T) {
	c := dial(t, startFront(t, testcluster.Start(t, 1)))
	c.doAll("hset h f v; zadd z 1.5 a; hello 3")
	assert.Equal(t, container{'%', []any{"$f", "$v"}}, c.doAll("hgetall h"))
	assert.Equal(t, []any{[]any{"$a", ",1.5"}}, c.doAll("zrange z 0 -1 withscores"))
	assert.Regexp(t, `(?s)^=txt:# Server`, c.do("info"))
	assert.Equal(t, "_", c.doAll("hello 4; get missing"), "a refused HELLO changes nothing")
	assert.Equal(t, "nil", c.doAll("hello 2; get missing"))
}

func TestRangeByLexPassesSeveralScores(t *testing.T) {
	c := dial(t, startFront(t, testcluster.Start(t, 1)))
	assert.Equal(t, []any{"$b", "$c"}, c.doAll("zadd z 1 a 2 b 3 c; zrange z [b [c bylex"))
}

func TestEveryDataCommandIsGenerated(t *testing.T) {
	missing := maps.Clone(commands)
	maps.DeleteFunc(missing, func(name string, c command) bool {
		return c.access == noData || name == "flushall" || name == "memory"
	})
	for _, template := range allTemplates() {
		delete(missing, strings.Fields(template)[0])
	}
	assert.Empty(t, slices.Collect(maps.Keys(missing)), "commands without a template")
}
