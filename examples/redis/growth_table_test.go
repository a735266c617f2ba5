// The Redis rows of make bench NAME=growth.

package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/examples/internal/testcluster"
	"tinykv/internal/sys/growth"
	"tinykv/kv/client"
)

// redisServer is a connection to our front or to Redis.
type redisServer struct {
	*connection
	cluster *client.Client // nil for Redis
}

// must runs a command, which must succeed.
func (s redisServer) must(format string, args ...any) any {
	reply := s.do(strings.Fields(fmt.Sprintf(format, args...))...)
	if text, isText := reply.(string); isText {
		require.NotEqual(s.t, byte('-'), text[0], text)
	}
	return reply
}

// load sends a command with an item for each key, in chunks. # in item stands for the key, and $
// for a random number.
func (s redisServer) load(in growth.Input, command, item string) (keys []string) {
	keys = in.Keys()
	for chunk := range slices.Chunk(keys, 1000) {
		var items []string
		for _, key := range chunk {
			items = append(items, strings.NewReplacer("#", key, "$", fmt.Sprint(in.IntN(1e9))).Replace(item))
		}
		s.must("%s %s", command, strings.Join(items, " "))
	}
	return keys
}

// sweep does the work that our front would do in the background.
func (s redisServer) sweep() {
	if s.cluster != nil {
		sweepAll(s.t, s.cluster)
	}
}

type redisJob = growth.Job[redisServer]

// repeating returns a job that loads n items and then sends a command several times. # in the
// command stands for a random one of the items.
func repeating(name string, size int, load, item string, times int, command string) redisJob {
	return redisJob{Name: name, Size: size, Prepare: func(s redisServer, in growth.Input) func() {
		keys := s.load(in, load, item)
		s.sweep() // the first pass in a new cluster also counts the keys
		return func() {
			for range times {
				s.must("%s", strings.ReplaceAll(command, "#", keys[in.IntN(in.N)]))
			}
			s.sweep()
		}
	}}
}

var redisJobs = []redisJob{
	{Name: "`MSET` n keys", Size: 10000, Prepare: func(s redisServer, in growth.Input) func() {
		return func() { s.load(in, "MSET", "# $") }
	}},
	{Name: "`ZADD` n members", Size: 5000, Prepare: func(s redisServer, in growth.Input) func() {
		return func() { s.load(in, "ZADD z", "$ #") }
	}},
	{Name: "n keys expire", Size: 2000, Prepare: func(s redisServer, in growth.Input) func() {
		for chunk := range slices.Chunk(in.Keys(), 500) {
			s.must("MULTI")
			for _, key := range chunk {
				s.must("SET %s v PX 1", key)
			}
			s.must("EXEC")
		}
		time.Sleep(10 * time.Millisecond) // the keys expire by the real clock
		return s.sweep
	}, NoPeer: true},
	{Name: "`SCAN` n keys", Size: 10000, Prepare: func(s redisServer, in growth.Input) func() {
		s.load(in, "MSET", "# $")
		return func() {
			for cursor := ""; cursor != "0"; {
				cursor = s.must("SCAN %s COUNT 100", cmp.Or(cursor, "0")).([]any)[0].(string)[1:]
			}
		}
	}},
	{Name: "`MULTI` of n `ZPOPMIN`", Size: 1000, Prepare: func(s redisServer, in growth.Input) func() {
		s.load(in, "ZADD z", "$ #")
		return func() {
			s.must("MULTI")
			for range in.N {
				s.must("ZPOPMIN z")
			}
			s.must("EXEC")
		}
	}},
	repeating("`DEL` a list of n", 10000, "RPUSH l", "#", 1, "DEL l"),
	repeating("`FLUSHDB` of n keys", 10000, "MSET", "# $", 1, "FLUSHDB"),
	repeating("10 `HGETALL` of n fields", 5000, "HSET h", "# $", 10, "HGETALL h"),
	repeating("1,000 `GET` among n", 5000, "MSET", "# $", 1000, "GET #"),
	repeating("500 `HINCRBY` among n", 5000, "HSET h", "# $", 500, "HINCRBY h # 1"),
	repeating("500 `LPOP` among n", 5000, "RPUSH l", "#", 500, "LPOP l"),
	repeating("500 `SPOP` among n", 5000, "SADD s", "#", 500, "SPOP s"),
	repeating("500 `ZREVRANGE` of 10 among n", 5000, "ZADD z", "$ #", 500, "ZREVRANGE z 0 9"),
	repeating("200 `ZRANK` among n", 5000, "ZADD z", "$ #", 200, "ZRANK z #"),
	repeating("200 `ZCOUNT` of half of n", 2000, "ZADD z", "$ #", 200, "ZCOUNT z 250000000 750000000"),
	repeating("200 `ZINCRBY` among n", 2000, "ZADD z", "$ #", 200, "ZINCRBY z 1000000 #"),
	repeating("50 `DBSIZE` of n keys", 5000, "MSET", "# $", 50, "DBSIZE"),
}

func TestGrowthTable(t *testing.T) {
	growth.Measure(t, growth.Interface[*testing.T, redisServer]{
		Name: "Redis",
		Ours: func(t *testing.T) redisServer {
			cluster := testcluster.Start(t, 1)
			return redisServer{dial(t, testcluster.Serve(t, unswept{newServer(cluster.Client)})), cluster.Client}
		},
		Peer: func(t *testing.T) redisServer { return redisServer{connection: dial(t, startDurableRedis(t))} },
		Jobs: redisJobs,
	})
}
