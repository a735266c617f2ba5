// Package enginetest tests an engine against the kv/engine contract. All engines run the same
// suite, and stage 1a of the course grades most of its cases.
//
//	kv/engine/mem     ─┐                      ┌─ listed cases: methods of Suite
//	kv/engine/pebble  ─┤                      │
//	kv/engine/badger  ─┼─► Suite ─► Harness ◄─┼─ generated calls, compared with a Model
//	labs/tests/1a     ─┘                      └─ the same generator under go test -fuzz
//
// A Suite specifies how to open an engine. A Harness makes calls to that engine and records them. A
// Model is a map of the pairs the engine should contain.
//
// A failure names the violated rule (rules.go) and shows the most recent calls and the expected and
// actual results.
//
// # Example
//
//	var suite = enginetest.Suite{Open: open}
//
//	func open(_ testing.TB, dir string) (engine.Engine, error) { return mine.Open(dir) }
//
//	func TestConformance(t *testing.T) { suite.Run(t) }
//	func FuzzEngine(f *testing.F)      { suite.Fuzz(f) }
//	func BenchmarkEngine(b *testing.B) { suite.Benchmark(b) }
//
// # Adding a case
//
// Add a method to Suite whose name begins with Test. Every engine then runs it. To grade it, call
// it from labs/tests/1a and assign it points in labs/course.
//
// # What it leaves out
//
// Crashes and corrupt files depend on how an engine stores its data, so each engine has its own
// tests for them. Stage 1a builds such tests for badger on this package's Harness.
package enginetest
