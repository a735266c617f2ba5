package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// zsh passes the tilde of "make start DIR=~/my-tinykv" on unchanged.
func TestPathWithATildeIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Cleanup(func() { root.SetArgs(nil) })
	root.SetArgs([]string{"start", "--dir", "~/my-tinykv"})
	assert.ErrorContains(t, root.Execute(), "not your home directory")
	assert.NoDirExists(t, "~")
}
