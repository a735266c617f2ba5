package txntest

import "testing"

func TestSnapshotIsolation(t *testing.T) {
	for _, s := range []Scenario{
		{Name: "few keys", MustCover: []string{"crash", "late command", "rollback", "async commit", "async commit resolved", "one-phase commit",
			"commit timestamp expired", "garbage collected", "too old", "unknown outcome", "unchecked key", "key that is only checked", "merge",
			"woken get", "woken scan", "woken prewrite", "woken lock", "deadlock"}},
		{Name: "one key", Options: Options{Keys: 1}},
		{Name: "many clients", Options: Options{Keys: 8, Clients: 10, Steps: 2000}},
	} {
		t.Run(s.Name, func(t *testing.T) {
			s.Seeds, s.Commands = 50, Reference()
			RunSeeds(t, s)
		})
	}
}
