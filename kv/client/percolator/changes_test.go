package percolator

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
)

// Writes alternate with scans. The model sorts and filters all the written keys.
func TestChangesMatchASortedList(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	bound := func() string { return "abcdefghijklmnop"[random.IntN(15):][:random.IntN(3)] }
	core, err := Begin(t.Context(), &changedCluster{})
	require.NoError(t, err)
	hasValue := map[string]bool{}
	for range 2000 {
		key := bound() + "x"[:random.IntN(2)]
		if key == "" {
			continue
		}
		hasValue[key] = random.IntN(2) == 0
		require.NoError(t, core.change(Change{Key: []byte(key), Found: hasValue[key]}))

		within := span{lower: bound(), upper: bound()}
		descending := random.IntN(2) == 0
		keys := slices.Sorted(maps.Keys(hasValue))
		if descending {
			slices.Reverse(keys)
		}
		var want, got []string
		for _, key := range keys {
			if within.contains([]byte(key)) {
				want = append(want, fmt.Sprint(key, hasValue[key]))
			}
		}
		changes, err := core.Changes([]byte(within.lower), []byte(within.upper), descending)
		require.NoError(t, err)

		// The result must not show this later write.
		hasValue[key] = !hasValue[key]
		require.NoError(t, core.change(Change{Key: []byte(key), Found: hasValue[key]}))
		for key, c := range changes {
			got = append(got, fmt.Sprint(string(key), c.Found))
		}
		require.Equal(t, want, got, "%+v, descending %v", within, descending)
	}
}

func TestKeyFromLockFirstStaysContendedIfItIsLockedAtCommit(t *testing.T) {
	core, err := Begin(t.Context(), &changedCluster{stored: "old"})
	require.NoError(t, err)
	_, err = core.LockFirst(t.Context(), lockedKey)
	require.NoError(t, err)
	require.Empty(t, core.Keys())
	require.NoError(t, core.LockAtCommit(lockedKey...))
	assert.Equal(t, lockedKey, core.Keys())
}

func TestTransactionOfTinyKeysIsLimitedByTheirNumber(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=large") // it needs half a gigabyte
	core, err := Begin(t.Context(), stubCluster{})
	require.NoError(t, err)
	key := func(i int) []byte { return strconv.AppendInt(nil, int64(i), 10) }
	for i := 0; i < MaxKeys && err == nil; i++ {
		err = core.Delete(key(i))
	}
	require.NoError(t, err)
	assert.NoError(t, core.Set(key(0), nil), "the key is not new")
	assert.ErrorIs(t, core.Set(key(MaxKeys), nil), ErrTooLarge)
}
