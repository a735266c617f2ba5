//go:build !race

package open_test

// raceDetector is true if the program runs with the race detector (see race_test.go).
const raceDetector = false
