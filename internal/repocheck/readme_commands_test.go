// Runs the README's commands and client code as a reader would, in a copy of the tree.
//
//	make readme

//go:build unix

package repocheck

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
)

// commandTimeout is only meant to catch a hung command. The first build takes many minutes on a
// busy machine.
const commandTimeout = 20 * time.Minute

// script returns a command that runs shell code in dir. Its process group is killed when the test
// ends.
func script(t *testing.T, dir, code string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "sh", "-ec", code)
	cmd.Dir = dir
	// This test may itself run under make. The inner make must not inherit from the outer one.
	cmd.Env = append(os.Environ(), "MAKEFLAGS=", "MAKELEVEL=")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// newClone copies the tracked files in their current state and returns the directory.
func newClone(t *testing.T) string {
	t.Helper()
	prerequisite.Long(t, "make readme")
	dir := filepath.Join(t.TempDir(), "tinykv")
	copyFiles := fmt.Sprintf("mkdir %[1]q; git ls-files | tar -cT - | tar -xC %[1]q", dir)
	outputOf(t, ".", copyFiles)
	return dir
}

// blocks returns the contents of each fenced code block in the README that is tagged with the given
// language, such as "sh".
func blocks(t *testing.T, language string) (found []string) {
	t.Helper()
	for _, block := range findAll(t, "(?s)```"+language+"\n(.*?)\n```", readFile(t, "README.md")) {
		found = append(found, block[1])
	}
	return found
}

// The test runs each line of the README's "sh" blocks in order. Every command must succeed, except
// the tests for a stage, which the student has yet to solve.
func TestReadmeCommandsRun(t *testing.T) {
	t.Chdir(treeRoot)
	dir := newClone(t)
	typed, printed := consoleSession(t)

	// The README's commands finish in a new student workspace. The test also exports the book
	// there, because the export fails if a page links to a file missing from the workspace.
	commands := append(blocks(t, "sh"), "bin/labs book --export site")
	for command := range strings.SplitSeq(strings.Join(commands, "\n"), "\n") {
		t.Log(command)
		if target, ok := strings.CutPrefix(command, "cd "); ok {
			dir = filepath.Join(dir, target)
			continue
		}
		if command == "make test" { // too slow to repeat here, so only check that CI runs it
			assert.Contains(t, readFile(t, ".ci/run"), "\nstep make test\n")
			continue
		}
		cmd := script(t, dir, command)
		cmd.Stdin = strings.NewReader(typed)
		output, err := cmd.CombinedOutput()
		if strings.HasPrefix(command, "make project") {
			require.Error(t, err, "%s", output)
			assert.Contains(t, string(output), "not implemented")
			continue
		}
		require.NoError(t, err, "%s", output)
		if command == "make play" {
			assert.True(t, strings.HasSuffix(string(output), printed),
				"want at the end:\n%s\ngot:\n%s", printed, output)
		}
	}
}

// consoleSession returns what the user types and what the shell prints in the README's "console"
// block, which shows a "make play" shell session.
func consoleSession(t *testing.T) (typed, printed string) {
	t.Helper()
	var input, output strings.Builder
	for _, line := range strings.Split(blocks(t, "console")[0], "\n") {
		if command, ok := strings.CutPrefix(line, "tinykv> "); ok {
			fmt.Fprintln(&input, command)
		} else {
			fmt.Fprintln(&output, line)
		}
	}
	return input.String(), output.String()
}

// clientProgram is the format string for a program that wraps the README's Go code. Its arguments
// are the client's import path and that code.
const clientProgram = `package main

import ("context"; "errors"; "log"; %q)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
%s
}
`

// The README's Go code writes two keys, each with the other as its value. The test runs the code
// against a server and reads both keys back with the shell.
func TestReadmeClientCodeWritesBothKeys(t *testing.T) {
	t.Chdir(treeRoot)
	dir := newClone(t)

	// Start the server with the README's command. It prints the scheduler's address first.
	serve := findAll(t, "`(go run ./kv/cmd/tinykv serve[^`]*)`", readFile(t, "README.md"))[0][1]
	// The usual ports may be in use. Port 0 makes the OS pick free ones.
	server := script(t, dir, serve+" --addr 127.0.0.1:0 --scheduler-addr 127.0.0.1:0 --status-addr 127.0.0.1:0")
	server.Stderr = t.Output()
	stdout, err := server.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // it was killed
	ready, err := bufio.NewReader(stdout).ReadString('\n')
	require.NoError(t, err)
	scheduler := findAll(t, `scheduler=(\S+)`, ready)[0][1]

	// Run the README's code against that address, then run the shell.
	code := strings.Join(blocks(t, "go"), "\n")
	code = strings.ReplaceAll(code, "127.0.0.1:2379", scheduler)
	program := fmt.Appendf(nil, clientProgram, module+"kv/client", code)
	runInOwnModule(t, filepath.Join(dir, "..", "app"), program)
	cmd := script(t, dir, "go run ./kv/cmd/tinykv shell --scheduler "+scheduler)
	cmd.Stdin = strings.NewReader("begin\nget name/ada\nget mail/ada@example.com\ncommit\n")
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", output)
	assert.Contains(t, string(output), "\nmail/ada@example.com\nname/ada\n")
}

// runInOwnModule runs a program in a new module in dir. The module refers to the clone as the
// README describes.
func runInOwnModule(t *testing.T, dir string, program []byte) {
	t.Helper()
	replace := findAll(t, "`(replace [^`]*)`", readFile(t, "README.md"))[0][1]
	require.NoError(t, os.Mkdir(dir, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), program, 0o644))
	outputOf(t, dir, fmt.Sprintf("go mod init example.com/app; echo %q >>go.mod; go mod tidy; go run .", replace))
}

// outputOf runs shell code in dir and returns its output. The code must succeed.
func outputOf(t *testing.T, dir, code string) string {
	t.Helper()
	output, err := script(t, dir, code).CombinedOutput()
	require.NoError(t, err, "%s", output)
	return string(output)
}
