// Tests of evaluate and transcript. They use recorded output and don't start any processes.

package grade

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/sandbox"
)

// testPlace describes a stage 1a in which the student writes the function Open.
var testPlace = place{
	suite:  map[string]string{"cases.go": "kv/engine/enginetest/cases.go"},
	module: "tinykv", testDir: "labs/tests/1a", files: map[string]bool{"x_test.go": true},
	own:   map[string]bool{"kv/engine/badger/open.go": true},
	stubs: map[string]string{"1a: Open is not implemented": "Open in kv/engine/badger/open.go"}}

const raceText = `==================
WARNING: DATA RACE
Write at 0x00c000012345 by goroutine 8:
  tinykv/kv/engine/badger.(*Engine).Write()
      tinykv/kv/engine/badger/write.go:33 +0x44
  tinykv/labs/tests/1a_test.TestX.func1()
      tinykv/labs/tests/1a/x_test.go:20 +0x30

Previous read at 0x00c000012345 by goroutine 7:
==================
`

const stubPanic = `panic: 1a: Open is not implemented

goroutine 7 [running]:
tinykv/kv/engine/badger.Open(...)
	tinykv/kv/engine/badger/open.go:12
`

// referencePanic is a panic in a file that isn't the student's, reached from the student's Open.
const referencePanic = `panic: runtime error: index out of range [3] with length 3

goroutine 7 [running]:
tinykv/kv/engine/badger.decode(...)
	tinykv/kv/engine/badger/checksum.go:12
tinykv/kv/engine/badger.Open(...)
	tinykv/kv/engine/badger/open.go:30 +0x44
tinykv/labs/tests/1a_test.TestX(0xc000012345)
	tinykv/labs/tests/1a/x_test.go:20 +0x30

goroutine 1 [chan receive]:
`

// recursivePanic is a panic in a provided helper in the student's file, after it has called itself.
const recursivePanic = `panic: no batch

goroutine 7 [running]:
tinykv/kv/engine/badger.helper(...)
	tinykv/kv/engine/badger/open.go:50
tinykv/kv/engine/badger.helper(...)
	tinykv/kv/engine/badger/open.go:55 +0x44
tinykv/kv/engine/badger.helper(...)
	tinykv/kv/engine/badger/open.go:55 +0x44
tinykv/kv/engine/badger.Open(...)
	tinykv/kv/engine/badger/open.go:30 +0x44
`

// failedWith returns a run that fails with these messages.
func failedWith(blocks ...block) execution {
	output := transcript{test: "TestX", proved: true, proofCode: 1, fails: 1, failed: []string{"TestX"}, blocks: blocks}
	return execution{transcript: output, Result: sandbox.Result{Exit: 1}}
}

// Each case describes how a test process exited, and the outcome and message that evaluate must
// derive from that. A Go program exits with status 1 after a failed test, 2 after a panic, and 66
// after a data race. The proved field is set if the guard (see guard.go) saw the tests finish, and
// proofCode is the status it saw.
func TestEvaluate(t *testing.T) {
	for name, c := range map[string]struct {
		e       execution
		outcome Outcome
		message string
	}{
		"a hang while a failure is shrunk": {
			execution{
				transcript: transcript{began: true, blocks: []block{{text: beforeShrinking + "two leaders"}}},
				Result:     sandbox.Result{TimedOut: true},
				output: "SIGQUIT: quit\n\ngoroutine 7 [running]:\nbadger.Open()\n" +
					"\ttinykv/kv/engine/badger/open.go:30\n",
			},
			Failed,
			"two leaders\nThis failure was not shrunk: the code hangs or crashes in a shorter run.\n" +
				"it was in badger.Open at kv/engine/badger/open.go:30",
		},
		"a race in a test that passed otherwise": {
			execution{transcript: transcript{test: "TestX", proved: true, passes: 1},
				Result: sandbox.Result{Exit: 66}, output: raceText},
			Crashed,
			"data race: two goroutines access the same memory, and one of them writes\nat kv/engine/badger/write.go:33",
		},
		"a race in a test that failed for it": {
			execution{
				transcript: transcript{test: "TestX", proved: true, proofCode: 1, fails: 1},
				Result:     sandbox.Result{Exit: 1},
				output:     raceText,
			},
			Crashed,
			"data race: two goroutines access the same memory, and one of them writes\nat kv/engine/badger/write.go:33",
		},
		"a panic in the reference's code": {
			execution{output: referencePanic, Result: sandbox.Result{Exit: 2}}, Crashed,
			"panic: runtime error: index out of range [3] with length 3\nat kv/engine/badger/checksum.go:12\n" +
				"called from kv/engine/badger/open.go:30",
		},
		"a panic in provided code of the student's file": {
			execution{output: recursivePanic, Result: sandbox.Result{Exit: 2}}, Crashed,
			"panic: no batch\nat kv/engine/badger/open.go:50\ncalled from kv/engine/badger/open.go:55\n" +
				"called from kv/engine/badger/open.go:30",
		},
		"a panic in a generated case": {
			execution{
				transcript: transcript{blocks: []block{{text: "done: put a\nreplay: labs test"}}},
				output:     referencePanic,
				Result:     sandbox.Result{Exit: 2},
			},
			Crashed,
			"panic: runtime error: index out of range [3] with length 3\nat kv/engine/badger/checksum.go:12\n" +
				"called from kv/engine/badger/open.go:30\ndone: put a\nreplay: labs test",
		},
		"no memory": {
			execution{output: "fatal error: runtime: out of memory\n\nruntime stack:\n",
				Result: sandbox.Result{Exit: 2}},
			Crashed,
			"out of memory",
		},
		"a signal": {
			execution{Result: sandbox.Result{Signal: "segmentation fault", Exit: -1}},
			Crashed,
			"the process was killed by a signal: segmentation fault",
		},
		"a log line that looks like a panic": {
			execution{output: "panic: not really\n", Result: sandbox.Result{Exit: 3}}, Failed,
			"the process exited (status 3) in the middle of the test: does the code call os.Exit or log.Fatal?",
		},
		"a stub whose panic was recovered, so the test hangs": {
			execution{output: "handler: " + stubPanic, Result: sandbox.Result{TimedOut: true}}, NotImplemented,
			"not implemented: Open in kv/engine/badger/open.go",
		},
		"a pass without proof": {
			execution{transcript: transcript{passes: 1}}, Failed,
			"the process printed that the test passed, but exited (status 0) before the test finished",
		},
		"proof of nothing: the test did not run": {
			execution{transcript: transcript{proved: true}}, Failed, "the test did not report a result of its own",
		},
		"a second PASS event": {
			execution{transcript: transcript{proved: true, passes: 2}},
			Failed,
			"the test did not report a result of its own",
		},
		"proof of failure with a forged exit status": {
			execution{transcript: transcript{proved: true, proofCode: 1, passes: 1}},
			Failed,
			"it failed without giving a reason",
		},
		"a failure of several lines that ends with its replay, after a log of a simulator": {
			failedWith(
				block{"TestX", "play.go:30", "TestX: 5 seeds, 300 events"},
				block{"TestX", "x_test.go:11", "replay: make project1a RUN=TestX SEED=2"},
				block{"TestX", "x_test.go:11", "two leaders\n    replay:   make project1a RUN=TestX SEED=3"},
			),
			Failed, "two leaders\n    replay:   make project1a RUN=TestX SEED=3\nat labs/tests/1a/x_test.go:11",
		},
		"a failure that only a shared helper reports": {
			failedWith(block{"TestX", "helper.go:30", "no leader"}),
			Failed, "no leader",
		},
		"a failure in the suite that the stage's tests call": {
			failedWith(block{"TestX", "cases.go:30", "no pair"}),
			Failed, "no pair\nat kv/engine/enginetest/cases.go:30",
		},
		"interrupted": {execution{Result: sandbox.Result{Cancelled: true},
			transcript: transcript{proved: true, passes: 1}}, NotRun, "interrupted"},
	} {
		v := evaluate(c.e, testPlace)
		assert.Equal(t, c.outcome, v.outcome, name)
		assert.Equal(t, c.message, v.message, name)
	}
}

func TestTranscriptDoesNotDependOnHowOutputIsSplit(t *testing.T) {
	// The output of a test whose subtest fails with a two-line message. The byte \x16 precedes each
	// event from package testing. The last line is the guard's proof, with status 1.
	const text = "\x16=== RUN   TestX\nno end of line\x16=== RUN   TestX/sub\n" +
		"    x_test.go:5: first\n        second\n" +
		"\x16--- FAIL: TestX/sub (0.00s)\n\x16--- FAIL: TestX (0.00s)\n\x16FAIL\n\nN0NCE 1\n"

		// read parses the text in two writes, split at offset cut.
	read := func(cut int) (t transcript, out string) {
		t = transcript{test: "TestX", nonce: "N0NCE", headMax: outputHeadBytes}
		t.Write([]byte(text[:cut]))
		t.Write([]byte(text[cut:]))
		return t, t.text()
	}

	whole, want := read(0)
	require.True(t, whole.proved, "read %+v", whole)
	require.Equal(t, 1, whole.proofCode)
	require.Equal(t, 1, whole.fails)
	require.True(t, whole.began, "read %+v", whole)
	require.Len(t, whole.failed, 2) // the subtest and the test
	require.Len(t, whole.blocks, 1)
	require.Equal(t, block{"TestX/sub", "x_test.go:5", "first\nsecond"}, whole.blocks[0])
	require.NotContains(t, want, "N0NCE")
	require.False(t, strings.ContainsRune(want, framing), "the text shows the proof or framing")

	for cut := range text {
		got, out := read(cut)
		require.Equal(t, want, out, "%s", out)
		require.Equal(t, whole.proved, got.proved, "%s", out)
		require.Len(t, got.blocks, 1, "%s", out)
		require.Equal(t, whole.blocks[0], got.blocks[0], "%s", out)
	}
}

func transcriptOf(output string) *transcript {
	t := &transcript{test: "TestX", nonce: "N0NCE", headMax: outputHeadBytes}
	t.Write([]byte("\x16=== RUN   TestX\n" + output))
	return t
}

func TestPrintWithoutNewlineHidesNoMessage(t *testing.T) {
	for _, printed := range []string{"term 3", "term 3 ", "\tterm 3", "        term 3", " "} {
		got := transcriptOf(printed + "    x_test.go:5: first\n        second\n")
		assert.Equal(t, []block{{"TestX", "x_test.go:5", "first\nsecond"}}, got.blocks, "%q", printed)
		assert.Equal(t, printed, printsIn(got.text()))
	}
}

func TestPrintWithoutNewlineHidesNoFigure(t *testing.T) {
	got := transcriptOf(`term 3figure "syncs": measured 4, budget 3, reference 2, limit 1` + "\n")
	assert.Len(t, parseFigures(got.text()), 1)
}

func TestPrintWithoutNewlineHidesNoCrash(t *testing.T) {
	for _, crash := range []string{"fatal error: concurrent map writes", "panic: no leader"} {
		got := transcriptOf("term 3" + crash + "\n\ngoroutine 7 [running]:\n")
		message, _ := crashMessage(execution{output: got.text()}, place{})
		assert.Equal(t, crash, message)
		assert.Equal(t, "term 3", printsIn(got.text()))
	}
}

func TestMessageThatQuotesAPositionStaysWhole(t *testing.T) {
	got := transcriptOf("    x_test.go:5: at    a.go:1: first\n        b.go:2: second\n")
	assert.Equal(t, []block{{"TestX", "x_test.go:5", "at    a.go:1: first\nb.go:2: second"}}, got.blocks)
}

// FuzzTranscript checks that no output crashes the parser, exceeds the limits or counts as proof.
func FuzzTranscript(f *testing.F) {
	f.Add("\x16--- PASS: TestX (0.00s)\n")
	f.Add("    x_test.go:5: a\n        b\n\x16=== NAME  \n")
	f.Add("replay: \x16\x16\n\xff")
	f.Fuzz(func(t *testing.T, text string) {
		tr := transcript{test: "TestX", nonce: "a word that is not in the text", headMax: outputHeadBytes}
		for range 3 {
			tr.Write([]byte(text))
		}
		out := Printable(tr.text())
		require.False(t, tr.proved)
		require.LessOrEqual(t, len(out), 4*(outputHeadBytes+2*outputTailBytes+lineBytes))
		require.LessOrEqual(t, len(tr.replays), maxReplays)
	})
}

// Tests run concurrently, so one may time out at startup before another reports that it began.
func TestAStageDoesNotHangOnceATestHasBegun(t *testing.T) {
	b := &build{}
	b.noteHang(TestResult{Outcome: NeverBegan, Message: "timed out"})
	require.True(t, b.hangs(), "before any test has begun")

	b.noteBeginning()
	assert.False(t, b.hangs(), "after a test has begun")
}

// Go 1.27 puts markers around a failure's message, and escapes the escape byte in it.
func TestMarkersOfNewerGoAreNotPartOfAMessage(t *testing.T) {
	output := &transcript{test: "TestA", nonce: "END", headMax: outputHeadBytes}
	_, err := output.Write([]byte("\x0f    a_test.go:3: \x1b\x1b[1mwrong\n        replay: make x SEED=7\x0e\n"))
	require.NoError(t, err)
	assert.Equal(t, []block{{at: "a_test.go:3", text: "\x1b[1mwrong\nreplay: make x SEED=7"}}, output.blocks)
	assert.Equal(t, []string{"make x SEED=7"}, output.replays)
}
