//go:build !race

package badger

// raceDetector reports whether the tests were built with -race.
const raceDetector = false
