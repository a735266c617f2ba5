// Connection and server commands, to the extent that clients, redis-benchmark and Redis's own tests
// need them.

package main

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

const (
	redisVersion = "7.0.15" // the Redis version this front emulates
	databases    = 16
)

func ping(c *call) reply {
	if len(c.args) == 0 {
		return status("PONG")
	}
	c.refuseIf(len(c.args) > 1, errArity(c.name))
	return bulk(c.args[0])
}

func selectDB(c *call) reply {
	db := c.int(c.args[0])
	c.refuseIf(db != int64(int32(db)), "ERR value is out of range, value must between -2147483648 and 2147483647")
	c.refuseIf(db < 0 || db >= databases, "ERR DB index is out of range")
	if c.refusal == "" {
		c.db = byte(db)
	}
	return ok
}

// hello implements HELLO [version [SETNAME name]]. It can select the protocol version and name the
// connection. If the command is refused, neither changes.
func hello(c *call) reply {
	chosen := *c.options
	if len(c.args) > 0 {
		version, valid := parseInt(c.args[0])
		c.refuseIf(!valid, "ERR Protocol version is not an integer or out of range")
		c.refuseIf(version != 2 && version != 3, "NOPROTO unsupported protocol version")
		chosen.resp3 = version == 3
	}
	for i := 1; i < len(c.args); i += 2 {
		c.refuseIf(strings.EqualFold(c.args[i], "auth"),
			"ERR there is no authentication here: connect without a password")
		if !strings.EqualFold(c.args[i], "setname") || i+1 == len(c.args) {
			return c.refuse(fmt.Sprintf("ERR Syntax error in HELLO option '%.128s'", c.args[i]))
		}
		chosen.clientName = c.args[i+1]
	}
	if c.refusal == "" {
		*c.options = chosen
	}
	return c.asMap(array(
		bulk("server"), bulk("redis"),
		bulk("version"), bulk(redisVersion),
		bulk("proto"), c.choose(integer(2), integer(3)),
		bulk("id"), integer(0),
		bulk("mode"), bulk("standalone"),
		bulk("role"), bulk("master"),
		bulk("modules"), array(),
	))
}

func clientCommand(c *call) reply {
	switch sub := strings.ToLower(c.args[0]); {
	case sub == "setname" && len(c.args) == 2:
		c.clientName = c.args[1]
		return ok
	case sub == "getname" && len(c.args) == 1:
		return c.bulkOrNull(c.clientName, c.clientName != "")
	}
	return c.refuseSubcommand()
}

func (c *call) refuseSubcommand() reply {
	return c.refuse(fmt.Sprintf("ERR unknown subcommand or wrong number of arguments for '%.128s'", c.args[0]))
}

func info(c *call) reply {
	return c.verbatim("# Server\r\nredis_version:" + redisVersion +
		"\r\nredis_mode:standalone\r\nserver_name:tinykv\r\n\r\n" +
		"# Persistence\r\nloading:0\r\n\r\n# Replication\r\nrole:master\r\n")
}

// memorySamples is how many of a collection's elements MEMORY USAGE reads.
const memorySamples = 64

// memory implements MEMORY USAGE. It returns the total size of a key's pairs, in bytes. Like Redis,
// it estimates the size of a large collection from a sample.
func memory(c *call) reply {
	if !strings.EqualFold(c.args[0], "usage") || len(c.args) != 2 {
		return c.refuseSubcommand()
	}
	o := c.lookup(c.args[1])
	if !o.exists() {
		return c.null()
	}
	size := len(o.metaKey) + len(o.encode())
	if o.kind == kindString {
		return integer(size)
	}
	elements := withPrefix(elementPrefix + o.value)
	if sample := c.t.scan(elements, ascending, min(o.count, memorySamples)); len(sample) > 0 {
		sampled := 0
		for _, pair := range sample {
			sampled += len(pair.Key) + len(pair.Value)
		}
		if o.kind == kindSortedSet {
			sampled *= 2 // a member's index entry is about as large as its field
		}
		size += sampled * int(o.count) / len(sample)
	}
	return integer(size)
}

// alreadySo returns a handler that replies OK to the given subcommands and does nothing else, since
// they require no work in this front. FUNCTION FLUSH has no functions to delete. DEBUG RELOAD and
// LOADAOF have nothing to load, because the data is always read from the cluster. The other DEBUG
// subcommands tune encodings and the deletion of expired keys, neither of which affects any reply.
func alreadySo(subcommands ...string) handler {
	return func(c *call) reply {
		if !slices.Contains(subcommands, strings.ToLower(c.args[0])) {
			return c.refuseSubcommand()
		}
		return ok
	}
}

// fixedConfig describes this front in Redis's terms.
var fixedConfig = map[string]string{
	"appendonly": "yes", "appendfsync": "always", "save": "", "maxmemory": "0",
	"databases": strconv.Itoa(databases), "proto-max-bulk-len": strconv.Itoa(maxValueBytes),
}

// encodingConfig holds Redis's defaults for packing small collections. They can be set but have no
// effect.
var encodingConfig = map[string]string{
	"hash-max-listpack-entries": "128",
	"hash-max-listpack-value":   "64",
	"hash-max-ziplist-entries":  "128",
	"hash-max-ziplist-value":    "64",
	"zset-max-listpack-entries": "128",
	"zset-max-listpack-value":   "64",
	"zset-max-ziplist-entries":  "128",
	"zset-max-ziplist-value":    "64",
	"list-max-listpack-size":    "-2",
	"list-max-ziplist-size":     "-2",
	"list-compress-depth":       "0",
	"set-max-intset-entries":    "512",
}

// config implements CONFIG GET pattern... and CONFIG SET name value. A setting in fixedConfig can
// be set only to its current value.
func config(c *call) reply {
	switch sub := strings.ToLower(c.args[0]); {
	case sub == "get" && len(c.args) > 1:
		all := maps.Clone(fixedConfig)
		maps.Copy(all, encodingConfig)
		var found []string
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if value, changed := c.t.server.config.Load(name); changed {
				all[name] = value.(string)
			}
			selects := func(pattern string) bool { return matches(strings.ToLower(pattern), name) }
			if slices.ContainsFunc(c.args[1:], selects) {
				found = append(found, name, all[name])
			}
		}
		return c.asMap(bulks(found))
	case sub == "set" && len(c.args) == 3:
		name, value := strings.ToLower(c.args[1]), c.args[2]
		if _, known := encodingConfig[name]; known {
			c.t.server.config.Store(name, value)
		} else if fixed, known := fixedConfig[name]; !known || value != fixed {
			c.refuse(fmt.Sprintf("ERR CONFIG SET failed: '%.128s' can't be changed here", name))
		}
		return ok
	}
	return c.refuseSubcommand()
}
