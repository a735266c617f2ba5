package main

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

func TestInterruptedQuestionIsAnsweredWithNo(t *testing.T) {
	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	silent, keyboard := io.Pipe()
	defer keyboard.Close()
	for _, input := range []io.Reader{strings.NewReader("y\n"), silent} {
		cmd := &cobra.Command{}
		cmd.SetContext(interrupted)
		cmd.SetIn(input)
		cmd.SetOut(io.Discard)
		require.False(t, confirmed(cmd, "Replace the files?"))
	}
}
