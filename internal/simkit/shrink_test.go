package simkit

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

// shrinkNumbers shrinks the list 0, 1, ... 99. A list fails if it contains 17 and 80. Only numbers
// in the group may be removed, and the shrinker stops after the given number of replays.
func shrinkNumbers(group func(int) bool, replays int) []int {
	var list []int
	for i := range 100 {
		list = append(list, i)
	}
	return Shrinker[int]{
		Fails: func(list []int) ([]int, bool) {
			replays--
			return list, slices.Contains(list, 17) && slices.Contains(list, 80)
		},
		Groups: []func(int) bool{group},
		Stop:   func() bool { return replays == 0 },
	}.Shrink(list)
}

// enoughReplays is enough for the shrinker to finish in these tests.
const enoughReplays = 100

func anyNumber(int) bool { return true }

func TestShrinkKeepsOnlyWhatTheFailureNeeds(t *testing.T) {
	assert.Equal(t, []int{17, 80}, shrinkNumbers(anyNumber, enoughReplays))
}

func TestShrinkKeepsDecisionsOutsideTheGroups(t *testing.T) {
	assert.Equal(t, []int{0, 1, 17, 80}, shrinkNumbers(func(n int) bool { return n > 1 }, enoughReplays))
}

func TestStoppedShrinkReturnsAFailingList(t *testing.T) {
	// The six replays try to remove the whole list, each half, and then the fourth, third and
	// second quarters. Only the third and second quarters can be removed, so 50 numbers remain.
	list := shrinkNumbers(anyNumber, 6)
	assert.Subset(t, list, []int{17, 80})
	assert.Len(t, list, 50)
}
