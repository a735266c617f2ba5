package main

import (
	"io"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
)

// zsh passes the tilde of "make update DIR=~/my-tinykv" on unchanged.
func TestPathWithATildeIsRefused(t *testing.T) {
	// The commands of root keep the flags that other tests have set, so this test has its own.
	labs := &cobra.Command{PersistentPreRunE: root.PersistentPreRunE}
	labs.AddCommand(updateCommand())
	labs.SetOut(io.Discard)
	labs.SetErr(io.Discard)
	labs.SetArgs([]string{"update", "--dir", "~/my-tinykv"})
	assert.ErrorContains(t, labs.Execute(), "not as your home directory")
}
