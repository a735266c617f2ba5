//go:build !race

package badger

// raceDetector says whether the tests were built with -race.
const raceDetector = false
