// Shared test helpers. The tests run a balancer in a simulated cluster (package balancetest).

package balance_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	fixedSeed         = 1 // the seed for tests that run only one simulation
	replicasPerRegion = 3
	oneTiB            = 1 << 40 // the capacity of each store that balancetest.New creates
)

// storesWithoutZone returns locations for balancetest.New: count stores, all in zone "". The stores
// are assigned ids 1 to count.
func storesWithoutZone(count int) []string { return make([]string, count) }

// test implements balancetest.Test. It fails t when the simulation finds a broken invariant.
type test struct{ t *testing.T }

func (test) Logf(string, ...any) {}

func (t test) Broken(invariant, want, got string) {
	t.t.Helper()
	require.Fail(t.t, "the invariant "+invariant+" is broken", "want: %s, got: %s", want, got)
}

func (t test) Must(what string, err error) {
	t.t.Helper()
	require.NoError(t.t, err, what)
}
