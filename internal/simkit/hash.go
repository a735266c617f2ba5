// A fast hash for comparing runs, logs and data.

package simkit

// EmptyHash is the hash of empty input and the starting value for every hash. It is the 64-bit FNV
// offset basis.
const EmptyHash uint64 = 14695981039346656037

const fnvPrime = 1099511628211

// Mix returns the hash h extended with the given numbers.
func Mix(h uint64, numbers ...uint64) uint64 {
	for _, n := range numbers {
		h = (h ^ n) * fnvPrime
		h ^= h >> 29 // multiplication only carries bits upwards; this mixes high bits into low bits
	}
	return h
}

// MixBytes returns the hash h extended with the bytes of text (FNV-1a).
func MixBytes[T string | []byte](h uint64, text T) uint64 {
	for i := range len(text) {
		h = (h ^ uint64(text[i])) * fnvPrime
	}
	return h
}
