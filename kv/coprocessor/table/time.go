// Dates and times. A DATE, DATETIME or TIMESTAMP is packed into one unsigned integer that sorts in
// the same order:
//
//	year × 13 + month │ day │ hour │ minute │ second │ microsecond
//	                    5     5      6        6        24 bits
//
// The month and day may be 0, so these are not always valid times. Rows, keys, plans and responses
// hold a TIMESTAMP in UTC.

package table

import "time"

// Time holds the fields of a date and a time of day.
type Time struct{ Year, Month, Day, Hour, Minute, Second, Microsecond int }

// Time returns the fields of a DATE, DATETIME or TIMESTAMP.
func (d Datum) Time() Time {
	// field returns the given number of bits after dropping the lowest shift bits.
	field := func(shift, bits int) int { return int(d.Bits >> shift & (1<<bits - 1)) }
	months := field(46, 18) // a year has 13 months here: 0 to 12
	return Time{
		Year:        months / 13,
		Month:       months % 13,
		Day:         field(41, 5),
		Hour:        field(36, 5),
		Minute:      field(30, 6),
		Second:      field(24, 6),
		Microsecond: field(0, 24),
	}
}

// Datum is the inverse of Datum.Time.
func (t Time) Datum() Datum {
	bits := int64(t.Year*13 + t.Month)
	bits = bits<<5 | int64(t.Day)
	bits = bits<<5 | int64(t.Hour)
	bits = bits<<6 | int64(t.Minute)
	bits = bits<<6 | int64(t.Second)
	bits = bits<<24 | int64(t.Microsecond)
	return NewUint(uint64(bits))
}

// In converts t from UTC to the local time in zone. The zero time is the same in all zones.
func (t Time) In(zone *time.Location) Time {
	if t == (Time{}) {
		return t
	}
	local := time.Date(t.Year, time.Month(t.Month), t.Day, t.Hour, t.Minute, t.Second, 0, time.UTC).In(zone)
	return Time{
		Year: local.Year(), Month: int(local.Month()), Day: local.Day(),
		Hour: local.Hour(), Minute: local.Minute(), Second: local.Second(), Microsecond: t.Microsecond,
	}
}
