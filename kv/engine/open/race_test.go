//go:build race

package open_test

// raceDetector is true if the program runs with the race detector, which multiplies its memory and
// time.
const raceDetector = true
