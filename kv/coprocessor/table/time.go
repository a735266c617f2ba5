// Dates and times. DATE, DATETIME and TIMESTAMP are one unsigned integer, which sorts like them:
//
//	year × 13 + month │ day │ hour │ minute │ second │ microsecond
//	                    5     5      6        6        24 bits
//
// Months and days may be 0, so these are not always valid times. A TIMESTAMP is in UTC in rows,
// keys, plans and responses.

package table

import "time"

// Time is the fields of a date and a time of day.
type Time struct{ Year, Month, Day, Hour, Minute, Second, Microsecond int }

// Time returns the fields of a DATE, DATETIME or TIMESTAMP.
func (d Datum) Time() Time {
	field := func(shift, bits int) int { return int(d.Bits >> shift & (1<<bits - 1)) }
	months := field(46, 18)
	return Time{months / 13, months % 13, field(41, 5), field(36, 5), field(30, 6), field(24, 6), field(0, 24)}
}

// Datum undoes Datum.Time.
func (t Time) Datum() Datum {
	seconds := ((int64(t.Year*13+t.Month)<<5|int64(t.Day))<<5|int64(t.Hour))<<12 | int64(t.Minute<<6|t.Second)
	return NewUint(uint64(seconds<<24 | int64(t.Microsecond)))
}

// In returns what a clock in zone shows at the time t in UTC. The zero time is the same in all
// zones.
func (t Time) In(zone *time.Location) Time {
	if t == (Time{}) {
		return t
	}
	local := time.Date(t.Year, time.Month(t.Month), t.Day, t.Hour, t.Minute, t.Second, 0, time.UTC).In(zone)
	return Time{
		local.Year(), int(local.Month()), local.Day(), local.Hour(), local.Minute(), local.Second(), t.Microsecond,
	}
}
