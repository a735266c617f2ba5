// Commands for keys of any kind, and expiry.

package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

func del(c *call) reply {
	n := 0
	for _, key := range c.args {
		if o := c.lookup(key); o.exists() {
			c.replace(o, meta{})
			n++
		}
	}
	return integer(n)
}

func exists(c *call) reply {
	n := 0
	for _, key := range c.args {
		if c.lookup(key).exists() {
			n++
		}
	}
	return integer(n)
}

func typeOf(c *call) reply { return status(c.lookup(c.args[0]).kind.String()) }

// rename implements RENAME and RENAMENX. The elements stay where they are.
func rename(c *call) reply {
	from, to := c.lookup(c.args[0]), c.lookup(c.args[1])
	c.refuseIf(!from.exists(), errNoSuchKey)
	if c.name == "renamenx" && to.exists() {
		return integer(0)
	}
	if from != to {
		c.replace(to, from.meta)
		from.meta = meta{} // c.replace would mark the elements as garbage, but the new key uses them
		from.changed = true
	}
	if c.name == "renamenx" {
		return integer(1)
	}
	return ok
}

// timeFormat is one of the four ways a command can specify an expiry.
type timeFormat struct {
	unitMillis int64 // the length of its unit, in milliseconds
	relative   bool  // counts from now rather than from 1970
}

var (
	inSeconds = timeFormat{1000, true}
	inMillis  = timeFormat{1, true}
	atSeconds = timeFormat{1000, false}
	atMillis  = timeFormat{1, false}
)

// origin returns the time that 0 represents.
func (f timeFormat) origin(now int64) int64 {
	if f.relative {
		return now
	}
	return 0
}

// time parses an argument in format f and returns it as Unix time in milliseconds. It refuses the
// command if the parsed number is less than lowest, or if the result would overflow.
func (c *call) time(text string, f timeFormat, lowest int64) int64 {
	n := c.int(text)
	origin := f.origin(c.t.now)
	overflows := n < math.MinInt64/f.unitMillis || n > (math.MaxInt64-origin)/f.unitMillis
	c.refuseIf(n < lowest || overflows, fmt.Sprintf("ERR invalid expire time in '%s' command", c.name))
	return origin + n*f.unitMillis
}

// setExpiry sets an existing key's expiry, or deletes the key if that time has been reached.
func (c *call) setExpiry(o *object, at int64) {
	if at <= c.t.now {
		c.replace(o, meta{})
	} else {
		o.expiry = at
		o.changed = true
	}
}

// expire returns the handler for EXPIRE, PEXPIRE, EXPIREAT or PEXPIREAT.
func expire(f timeFormat) handler {
	return func(c *call) reply {
		has := map[string]bool{}
		for _, arg := range c.args[2:] {
			option := strings.ToLower(arg)
			known := slices.Contains([]string{"nx", "xx", "gt", "lt"}, option)
			c.refuseIf(!known, "ERR Unsupported option "+arg)
			has[option] = true
		}
		c.refuseIf(has["nx"] && len(has) > 1, "ERR NX and XX, GT or LT options at the same time are not compatible")
		c.refuseIf(has["gt"] && has["lt"], "ERR GT and LT options at the same time are not compatible")
		at := c.time(c.args[1], f, math.MinInt64)
		o := c.lookup(c.args[0])
		if !o.exists() || !allowsExpiry(has, o.expiry, at) {
			return integer(0)
		}
		c.setExpiry(o, at)
		return integer(1)
	}
}

// allowsExpiry reports whether the EXPIRE options allow the new expiry, at, to replace the old one.
// NX requires that the key have no expiry, and XX that it have one. GT requires at > old, and LT
// requires at < old.
func allowsExpiry(has map[string]bool, old, at int64) bool {
	if old == 0 { // no expiry, which counts as later than any time
		return !has["xx"] && !has["gt"]
	}
	switch {
	case has["nx"]:
		return false
	case has["gt"]:
		return at > old
	case has["lt"]:
		return at < old
	}
	return true
}

// ttl returns the handler for TTL, PTTL, EXPIRETIME or PEXPIRETIME.
func ttl(f timeFormat) handler {
	return func(c *call) reply {
		switch o := c.lookup(c.args[0]); {
		case !o.exists():
			return integer(-2) // Redis's reply for a missing key
		case o.expiry == 0:
			return integer(-1) // Redis's reply for a key that never expires
		default:
			millis := o.expiry - f.origin(c.t.now)
			return integer((millis + f.unitMillis/2) / f.unitMillis) // rounded to the nearest unit
		}
	}
}

func persist(c *call) reply {
	o := c.lookup(c.args[0])
	if o.exists() && o.expiry != 0 {
		o.expiry = 0
		o.changed = true
	}
	return boolean(o.changed)
}
