//go:build race

package open_test

// raceDetector is true under the race detector, which multiplies memory usage and running time.
const raceDetector = true
