package tilde

import (
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestErrorSaysWhatToWrite(t *testing.T) {
	t.Setenv("HOME", "/home/ada")
	assert.ErrorContains(t, Check("~/data"), "write /home/ada/data")
	assert.ErrorContains(t, Check("~"), "write /home/ada")
	assert.ErrorContains(t, Check("~bob/data"), "write the full path")
}

func TestTildeElsewhereIsAccepted(t *testing.T) {
	for _, path := range []string{"", "data~", "./~", "/tmp/~/data"} {
		assert.NoError(t, Check(path))
	}
}

func TestVariableIsRejected(t *testing.T) {
	assert.ErrorContains(t, Check("$HOME/d"), "$HOME in $HOME/d was not expanded")
	assert.ErrorContains(t, Check("${HOME}/d"), "${HOME} in ${HOME}/d was not expanded")
	assert.ErrorContains(t, Check("/data/$USER"), "$USER in /data/$USER was not expanded")
}

// Every flag is checked, and some take regular expressions.
func TestDollarElsewhereIsAccepted(t *testing.T) {
	for _, value := range []string{"^$", "$^", "TestA$|TestB$/case", "/mnt/c$/data"} {
		assert.NoError(t, Check(value))
	}
}

func TestEachValueOfAListIsChecked(t *testing.T) {
	flags := pflag.NewFlagSet("grade", pflag.ContinueOnError)
	flags.StringSlice("hidden", nil, "")
	require.NoError(t, flags.Parse([]string{"--hidden=first,~/second"}))
	assert.ErrorContains(t, CheckFlags(flags), "~/second")
}
