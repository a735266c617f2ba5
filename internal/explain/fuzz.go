// Generated cases under go test -fuzz.

package explain

import (
	"math/rand/v2"
	"slices"
	"testing"
)

const (
	// bytesPerStep is the number of choices the fuzzer makes per step. Any further choices are 0.
	bytesPerStep = 32
	// fuzzSeeds and fuzzSeedSteps give the size of the random inputs the fuzzer starts with.
	fuzzSeeds     = 4
	fuzzSeedSteps = 40
)

// Fuzz is like Generate, but the go test fuzzer makes the choices and shrinks failures. Each input
// byte is one choice. The test may have only one step loop.
func Fuzz(f *testing.F, test func(*Case)) {
	for seed := range byte(fuzzSeeds) {
		input := make([]byte, fuzzSeedSteps*bytesPerStep)
		_, _ = rand.NewChaCha8([32]byte{seed}).Read(input)
		f.Add(input)
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		c := &Case{TB: t, given: choicesOf(input)}
		if !c.fails(test) {
			return
		}
		if c.failure != "" {
			t.Fatal(c.failure)
		}

		// The code panicked. Rerun the case without recovering, so that the panic keeps its stack
		// trace. The last line is reached only if the second run doesn't panic.
		c.replay(c.made).run(test)
		panic(c.panicked)
	})
}

// choicesOf splits an input into the choices before the first step and the choices for each step.
func choicesOf(input []byte) (all []choices) {
	for chunk := range slices.Chunk(input, bytesPerStep) {
		next := choices{step: len(all) > 0}
		for _, b := range chunk {
			next.values = append(next.values, int(b))
		}
		all = append(all, next)
	}
	return all
}
