// byteSize, a flag for a number of bytes.

package main

import (
	"fmt"
	"strconv"
	"strings"
)

// byteSize is a number of bytes, such as 144MiB. It implements pflag.Value.
type byteSize uint64

// byteUnits lists the units in the order String tries them.
var byteUnits = []struct {
	name  string
	bytes uint64
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"B", 1}}

// String formats the number in the largest unit that divides it evenly. It returns "" for 0.
func (b *byteSize) String() string {
	for _, unit := range byteUnits {
		if n := uint64(*b); n > 0 && n%unit.bytes == 0 {
			return fmt.Sprint(n/unit.bytes, unit.name)
		}
	}
	return ""
}

// Set parses a positive integer with a unit.
func (b *byteSize) Set(text string) error {
	for _, unit := range byteUnits {
		number, ok := strings.CutSuffix(text, unit.name)
		if !ok {
			continue
		}
		// A 32-bit number times the largest unit can't overflow.
		n, err := strconv.ParseUint(strings.TrimSpace(number), 10, 32)
		if err != nil || n == 0 {
			break
		}
		*b = byteSize(n * unit.bytes)
		return nil
	}
	return fmt.Errorf("use a number with a unit: B, KiB, MiB or GiB")
}

// Type returns the value's name in help text.
func (*byteSize) Type() string { return "size" }
