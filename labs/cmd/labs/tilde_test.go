package main

import (
	"io"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
)

// zsh passes the tilde in "make update DIR=~/my-tinykv" through unchanged.
func TestPathWithATildeIsRefused(t *testing.T) {
	// root's commands keep the flags set by other tests, so this test builds its own.
	labs := &cobra.Command{PersistentPreRunE: root.PersistentPreRunE}
	labs.AddCommand(updateCommand())
	labs.SetOut(io.Discard)
	labs.SetErr(io.Discard)
	labs.SetArgs([]string{"update", "--dir", "~/my-tinykv"})
	assert.ErrorContains(t, labs.Execute(), "not as your home directory")
}
