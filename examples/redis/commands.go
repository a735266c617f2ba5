// The command table.

package main

import (
	"errors"
	"fmt"
	"strings"
)

// handler runs a command and returns its reply.
type handler func(*call) reply

// access says what a command does to the data.
type access uint8

const (
	noData access = iota
	reads
	writes
)

// keyPositions says which of a command's arguments are keys: args[i] for i = 0, step, 2*step, and
// so on, while i < count. A write command acquires the latches for these keys. Their meta pairs
// (see layout.go) are read in one round trip.
type keyPositions struct{ count, step int }

var (
	noKeys   = keyPositions{0, 1}
	oneKey   = keyPositions{1, 1}
	twoKeys  = keyPositions{2, 1}
	allKeys  = keyPositions{maxCommandBytes, 1} // no command can have more arguments than this
	keyPairs = keyPositions{maxCommandBytes, 2} // key, value, key, value, and so on
)

// command is a row in the command table.
type command struct {
	arity  int // the number of words, including the name; -n means at least n, as in Redis's documentation
	access access
	keys   keyPositions
	run    handler // nil if session.handle runs it
}

// commands holds all commands, keyed by lowercase name. Each row is {arity, access, keys, run}.
var commands = map[string]command{
	"multi":   {1, noData, noKeys, nil},
	"exec":    {1, noData, noKeys, nil},
	"discard": {1, noData, noKeys, nil},
	"watch":   {-2, noData, noKeys, nil},
	"unwatch": {1, noData, noKeys, func(*call) reply { return ok }}, // runs only in a MULTI block, as a no-op

	"ping":     {-1, noData, noKeys, ping},
	"echo":     {2, noData, noKeys, func(c *call) reply { return bulk(c.args[0]) }},
	"select":   {2, noData, noKeys, selectDB},
	"hello":    {-1, noData, noKeys, hello},
	"client":   {-2, noData, noKeys, clientCommand},
	"info":     {-1, noData, noKeys, info},
	"config":   {-2, noData, noKeys, config},
	"debug":    {-2, noData, noKeys, alreadySo("reload", "loadaof", "set-active-expire", "quicklist-packed-threshold")},
	"memory":   {-2, reads, noKeys, memory},
	"function": {-2, noData, noKeys, alreadySo("flush")},

	"del":         {-2, writes, allKeys, del},
	"unlink":      {-2, writes, allKeys, del},
	"exists":      {-2, reads, allKeys, exists},
	"type":        {2, reads, oneKey, typeOf},
	"rename":      {3, writes, twoKeys, rename},
	"renamenx":    {3, writes, twoKeys, rename},
	"expire":      {-3, writes, oneKey, expire(inSeconds)},
	"pexpire":     {-3, writes, oneKey, expire(inMillis)},
	"expireat":    {-3, writes, oneKey, expire(atSeconds)},
	"pexpireat":   {-3, writes, oneKey, expire(atMillis)},
	"ttl":         {2, reads, oneKey, ttl(inSeconds)},
	"pttl":        {2, reads, oneKey, ttl(inMillis)},
	"expiretime":  {2, reads, oneKey, ttl(atSeconds)},
	"pexpiretime": {2, reads, oneKey, ttl(atMillis)},
	"persist":     {2, writes, oneKey, persist},
	"keys":        {2, reads, noKeys, keys},
	"scan":        {-2, reads, noKeys, scanKeys},
	"dbsize":      {1, reads, noKeys, dbSize},
	"flushdb":     {-1, writes, noKeys, flush},
	"flushall":    {-1, writes, noKeys, flush},

	"get":         {2, reads, oneKey, get},
	"mget":        {-2, reads, allKeys, mget},
	"strlen":      {2, reads, oneKey, strlen},
	"getrange":    {4, reads, oneKey, getRange},
	"set":         {-3, writes, oneKey, set},
	"setnx":       {3, writes, oneKey, msetNX},
	"setex":       {4, writes, oneKey, setEx(inSeconds)},
	"psetex":      {4, writes, oneKey, setEx(inMillis)},
	"mset":        {-3, writes, keyPairs, mset},
	"msetnx":      {-3, writes, keyPairs, msetNX},
	"getset":      {3, writes, oneKey, getSet},
	"getdel":      {2, writes, oneKey, getDel},
	"getex":       {-2, writes, oneKey, getEx},
	"append":      {3, writes, oneKey, appendString},
	"setrange":    {4, writes, oneKey, setRange},
	"incr":        {2, writes, oneKey, func(c *call) reply { return incrBy(c, 1) }},
	"decr":        {2, writes, oneKey, func(c *call) reply { return incrBy(c, -1) }},
	"incrby":      {3, writes, oneKey, func(c *call) reply { return incrBy(c, c.int(c.args[1])) }},
	"decrby":      {3, writes, oneKey, decrBy},
	"incrbyfloat": {3, writes, oneKey, incrByFloat},

	"hget":         {3, reads, oneKey, hget},
	"hmget":        {-3, reads, oneKey, hmget},
	"hstrlen":      {3, reads, oneKey, hstrlen},
	"hexists":      {3, reads, oneKey, hasField(kindHash)},
	"hlen":         {2, reads, oneKey, length(kindHash)},
	"hgetall":      {2, reads, oneKey, hgetAll},
	"hkeys":        {2, reads, oneKey, hgetAll},
	"hvals":        {2, reads, oneKey, hgetAll},
	"hscan":        {-3, reads, oneKey, scanFields(kindHash)},
	"hset":         {-4, writes, oneKey, hset},
	"hmset":        {-4, writes, oneKey, hset},
	"hsetnx":       {4, writes, oneKey, hsetNX},
	"hdel":         {-3, writes, oneKey, removeFields(kindHash)},
	"hincrby":      {4, writes, oneKey, hincrBy},
	"hincrbyfloat": {4, writes, oneKey, hincrByFloat},

	"sismember":   {3, reads, oneKey, hasField(kindSet)},
	"smismember":  {-3, reads, oneKey, smisMember},
	"scard":       {2, reads, oneKey, length(kindSet)},
	"smembers":    {2, reads, oneKey, combine(union)},
	"sunion":      {-2, reads, allKeys, combine(union)},
	"sinter":      {-2, reads, allKeys, combine(intersection)},
	"sdiff":       {-2, reads, allKeys, combine(difference)},
	"sscan":       {-3, reads, oneKey, scanFields(kindSet)},
	"sadd":        {-3, writes, oneKey, sadd},
	"srem":        {-3, writes, oneKey, removeFields(kindSet)},
	"spop":        {-2, writes, oneKey, spop},
	"smove":       {4, writes, twoKeys, smove},
	"sunionstore": {-3, writes, allKeys, combineAndStore(union)},
	"sinterstore": {-3, writes, allKeys, combineAndStore(intersection)},
	"sdiffstore":  {-3, writes, allKeys, combineAndStore(difference)},

	"llen":      {2, reads, oneKey, length(kindList)},
	"lindex":    {3, reads, oneKey, lindex},
	"lrange":    {4, reads, oneKey, lrange},
	"lpush":     {-3, writes, oneKey, push(left)},
	"rpush":     {-3, writes, oneKey, push(right)},
	"lpushx":    {-3, writes, oneKey, push(left)},
	"rpushx":    {-3, writes, oneKey, push(right)},
	"lpop":      {-2, writes, oneKey, pop(left)},
	"rpop":      {-2, writes, oneKey, pop(right)},
	"lmove":     {5, writes, twoKeys, func(c *call) reply { return lmove(c, c.side(c.args[2]), c.side(c.args[3])) }},
	"rpoplpush": {3, writes, twoKeys, func(c *call) reply { return lmove(c, right, left) }},
	"lset":      {4, writes, oneKey, lset},
	"ltrim":     {4, writes, oneKey, ltrim},
	"linsert":   {5, writes, oneKey, linsert},
	"lrem":      {4, writes, oneKey, lrem},

	"zcard":            {2, reads, oneKey, length(kindSortedSet)},
	"zscore":           {3, reads, oneKey, zscore},
	"zmscore":          {-3, reads, oneKey, zscore},
	"zrank":            {3, reads, oneKey, zrank(ascending)},
	"zrevrank":         {3, reads, oneKey, zrank(descending)},
	"zcount":           {4, reads, oneKey, zcount(byScore)},
	"zlexcount":        {4, reads, oneKey, zcount(byLex)},
	"zrange":           {-4, reads, oneKey, zrange(byRank, ascending)},
	"zrevrange":        {-4, reads, oneKey, zrange(byRank, descending)},
	"zrangebyscore":    {-4, reads, oneKey, zrange(byScore, ascending)},
	"zrevrangebyscore": {-4, reads, oneKey, zrange(byScore, descending)},
	"zrangebylex":      {-4, reads, oneKey, zrange(byLex, ascending)},
	"zrevrangebylex":   {-4, reads, oneKey, zrange(byLex, descending)},
	"zscan":            {-3, reads, oneKey, scanFields(kindSortedSet)},
	"zadd":             {-4, writes, oneKey, zadd},
	"zincrby":          {4, writes, oneKey, zadd},
	"zrem":             {-3, writes, oneKey, zrem},
	"zremrangebyrank":  {4, writes, oneKey, zremRange(byRank)},
	"zremrangebyscore": {4, writes, oneKey, zremRange(byScore)},
	"zremrangebylex":   {4, writes, oneKey, zremRange(byLex)},
	"zpopmin":          {-2, writes, oneKey, zpop(ascending)},
	"zpopmax":          {-2, writes, oneKey, zpop(descending)},
}

// request is a command with its arguments.
type request struct {
	command
	name string // lowercase
	args []string
}

// parseRequest looks up a command and checks its argument count. An error's text is the reply.
func parseRequest(words []string) (request, error) {
	name := strings.ToLower(words[0])
	cmd, known := commands[name]
	req := request{cmd, name, words[1:]}
	switch {
	case !known:
		return req, errors.New(errUnknownCommand(words[0], req.args))
	case !cmd.accepts(len(words)):
		return req, errors.New(errArity(name))
	}
	return req, nil
}

// accepts reports whether the command allows the given number of words, including its name.
func (c command) accepts(words int) bool {
	if c.arity < 0 {
		return words >= -c.arity
	}
	return words == c.arity
}

// errUnknownCommand quotes the start of both the name and the arguments, as Redis does.
func errUnknownCommand(name string, args []string) string {
	const limit = 128
	quoted := ""
	for _, arg := range args {
		if room := limit - len(quoted); room > 0 {
			quoted += "'" + arg[:min(len(arg), room)] + "' "
		}
	}
	name = name[:min(len(name), limit)]
	return "ERR unknown command '" + name + "', with args beginning with: " + quoted
}

func errArity(name string) string {
	return fmt.Sprintf("ERR wrong number of arguments for '%s' command", name)
}

// keyArgs returns the arguments that are keys.
func (r request) keyArgs() (keys []string) {
	for i := 0; i < min(len(r.args), r.keys.count); i += r.keys.step {
		keys = append(keys, r.args[i])
	}
	return keys
}
