package grade

import "testing"

// ObserveAsOnMacOS makes the grader use ps until the test ends. The test must not be parallel.
func ObserveAsOnMacOS(t *testing.T) {
	before := system
	system = byPS
	t.Cleanup(func() { system = before })
}
