package simkit

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

// shrinkNumbers shrinks the numbers below 100. A list fails if it has 17 and 80.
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

func anyNumber(int) bool { return true }

func TestShrinkKeepsOnlyWhatTheFailureNeeds(t *testing.T) {
	assert.Equal(t, []int{17, 80}, shrinkNumbers(anyNumber, 100))
}

func TestShrinkKeepsDecisionsOutsideTheGroups(t *testing.T) {
	assert.Equal(t, []int{0, 1, 17, 80}, shrinkNumbers(func(n int) bool { return n > 1 }, 100))
}

func TestStoppedShrinkReturnsAFailingList(t *testing.T) {
	list := shrinkNumbers(anyNumber, 6)
	assert.Subset(t, list, []int{17, 80})
	assert.Len(t, list, 50)
}
