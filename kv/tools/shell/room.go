// Output that would be discarded. A value may have megabytes, so if Options.OutputLimit is set, a
// command neither fetches nor formats much more than that.

package shell

import (
	"math"
	"unicode/utf8"
)

// room is how many more bytes of keys and values are worth formatting.
type room int

const unlimitedRoom room = math.MaxInt

// room returns the room for one command. It exceeds the limit, so that the writer notices and
// reports any shortened output.
func (s *Shell) room() room {
	if s.opts.OutputLimit <= 0 || s.opts.Files {
		return unlimitedRoom
	}
	return room(s.opts.OutputLimit + utf8.UTFMax)
}

// take returns the part of b that fits, and uses up that much room. It doesn't split a character.
func (r *room) take(b []byte) []byte {
	if len(b) <= int(*r) {
		*r -= room(len(b))
		return b
	}
	end := int(*r)
	for end > max(int(*r)-utf8.UTFMax+1, 0) && !utf8.RuneStart(b[end]) {
		end--
	}
	*r = 0
	return b[:end]
}
