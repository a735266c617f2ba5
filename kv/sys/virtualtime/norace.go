//go:build !race

package virtualtime

func protectDetector() (done func()) { return func() {} }
