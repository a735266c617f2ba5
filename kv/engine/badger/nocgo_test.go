//go:build !cgo

package badger

import (
	"errors"
	"testing"
)

// TestEverythingIsLeftOut is the only test without cgo. It checks the error of Open, and then skips
// itself, so that the output says why no other test has run.
func TestEverythingIsLeftOut(t *testing.T) {
	if e, err := Open(t.TempDir(), Options{}); !errors.Is(err, ErrNoCgo) || e != nil {
		t.Errorf("open without cgo: got %v and %v, want ErrNoCgo", e, err)
	}
	t.Skip("badger needs cgo: install a C compiler and build with CGO_ENABLED=1")
}
