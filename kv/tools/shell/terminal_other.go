//go:build !(linux || darwin || dragonfly || freebsd || netbsd || openbsd)

package shell

import (
	"context"
	"errors"
)

// terminalMode is not available on this system, so readline sets the terminal mode.
type terminalMode struct{}

func newTerminalMode() (*terminalMode, error)       { return nil, errors.ErrUnsupported }
func (*terminalMode) edit(context.Context) error    { return nil }
func (*terminalMode) execute() error                { return nil }
func (*terminalMode) restore() error                { return nil }
func (*terminalMode) suspend(context.Context) error { return nil }
