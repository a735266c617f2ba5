// Package enginetest tests an engine against the contract of kv/engine: a table of cases, a fuzz
// test against a model, and benchmarks.
//
//	func TestConformance(t *testing.T)     { enginetest.Run(t, fresh) }
//	func FuzzEngine(f *testing.F)          { enginetest.Fuzz(f, "./kv/engine/mine", fresh) }
//	func BenchmarkEngine(b *testing.B)     { enginetest.Benchmark(b, fresh) }
//
//	func fresh(t testing.TB) enginetest.Open {
//		dir := t.TempDir()
//		return func() (engine.Engine, error) { return mine.Open(dir) }
//	}
//
// Each case tests one sentence of the contract (Case.Says). A failure shows the calls, the expected
// result, and the actual one.
//
// What it leaves out: crashes and damaged files. Each engine has its own tests for those.
package enginetest
