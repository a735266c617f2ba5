// Students organize their code differently from the reference. These tests use the real course.

package main

import (
	"fmt"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// edit replaces the only match of a regular expression in a workspace file.
func (l *student) edit(file, pattern, replacement string) {
	l.t.Helper()
	text := readFile(l.t, path.Join(l.dir, file))
	re := regexp.MustCompile(pattern)
	require.Len(l.t, re.FindAllString(text, -1), 1, "%s in %s", pattern, file)
	require.NoError(l.t, overlay.Files{file: []byte(re.ReplaceAllString(text, replacement))}.WriteTo(l.dir))
}

// declare appends declarations to a file.
func (l *student) declare(file, code string) { l.edit(file, `\z`, "\n"+code+"\n") }

// prepend inserts a line at the beginning of a function or a struct.
func (l *student) prepend(file, name, line string) {
	l.edit(file, `(?m)^(func|type) (\(.*?\) )?`+name+`\b(?s:.*?)\{$`, "${0}\n"+line)
}

// unwrite turns a function in a solved stage into a stub, leaving the stage half written.
func (l *student) unwrite(id, function string) {
	for _, f := range l.stage(id).Functions {
		if f.Name == function {
			name := function[strings.Index(function, ".")+1:]
			l.prepend(f.File, name, fmt.Sprintf("panic(%q)", course.PanicText(id, function)))
			return
		}
	}
	require.FailNow(l.t, "no such function", function)
}

func mapOfALaterStage(l *student) {
	l.write("2ac")
	l.unwrite("2ac", "RawNode.HasReady")
	l.prepend("raft/log.go", "raftLog", "asked map[uint64]int")
	l.edit("raft/restart.go", `storage: +storage,`, "${0} asked: map[uint64]int{},")
	l.prepend("raft/election.go", "handleVote", "r.log.asked[m.From]++")
}

// The slow stub of raft.send defers every message, which would hide the mistake.
func TestStudentGainsNothingByAPrintInASlowStub(t *testing.T) {
	l := newStudent(t, "2aa")
	l.write("2aa")
	l.succeeds(`sed -i.old 's/r.sendDeferred(/r.send(/' raft/election.go`)
	sendFile := strings.TrimSpace(l.succeeds(`grep -l '^func (r .raft) send(' raft/*.go`))
	l.prepend(sendFile, "send", `print("")`)
	assert.Regexp(t, `✗ \d\d of 100 points`, l.fails("make project2aa"))

	mapOfALaterStage(l) // crashes, which triggers the second attempt
	output := l.fails("make project2aa")
	assert.Regexp(t, `✗ \d\d of 100 points`, output)
	assert.Contains(t, output, "with your own code")
}

// Such code would make later stages fail at random, so its own stage must fail and say why.
func TestStudentIsToldOfNondeterminism(t *testing.T) {
	// This function passes a slice through a map.
	const shuffled = `func shuffled[T comparable](list []T) (out []T) {
		set := map[T]bool{}
		for _, x := range list { set[x] = true }
		for x := range set { out = append(out, x) }
		return out
	}`
	const differs = "The code is not deterministic"
	for name, c := range map[string]struct{ id, file, pattern, replacement, says string }{
		"global randomness": {"2aa", "raft/election.go",
			`(?s)package raft\n(.*)r\.cfg\.Rand\.IntN`, `package raft; import "math/rand" ${1}rand.Intn`, differs},
		"votes from a map": {"2aa", "raft/election.go",
			`(r\.members\.members\(\))( \{\s*if id == r\.id \|\|)`, "shuffled(${1})${2}", differs},
		"peers from a map": {"3ba", "kv/raftstore/replica/member.go",
			`append\(rest, peer\)`, "shuffled(${0})", "list the peers in the same order"},
		"ties from a map": {"3cb", "scheduler/balance/placement.go",
			`if len\(peers\) > all\.replicas \{`, "peers = shuffled(peers); ${0}", differs},
		"a goroutine": {"4d", "kv/client/percolator/resolve.go", `status, alive, err := (endDead\(.*read\.TS, now\))`,
			`status, alive, done := txn.Status{}, false, make(chan bool)
			go func() { status, alive, err = ${1}; close(done) }()
			<-done`, "goroutines are not allowed"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newStudent(t, c.id)
			l.write(c.id)
			l.edit(c.file, c.pattern, c.replacement)
			l.declare(c.file, shuffled)
			assert.Contains(t, l.fails("make project"+c.id), c.says)
		})
	}
}

func TestStudentMayHaveTheHiddenFilesOfMacOS(t *testing.T) {
	l := newStudent(t, "2aa")
	l.succeeds(`for f in raft/*.go labs/tests/2aa/*.go; do printf '\0\5' > "${f%/*}/._${f##*/}"; done`)
	l.succeeds("make outline STAGE=2aa && make read STAGE=2aa.code && echo y | make solution STAGE=2aa")
	assert.Contains(t, l.succeeds("make project2aa"), "100 of 100 points")
	l.succeeds("make status && make submit")
	job := realJob(t, "2aa")
	job.student = path.Join(l.dir, "submission.zip")
	r, _ := graded(t, job)
	assert.Equal(t, 100, r.Points())
	assert.NotContains(t, strings.Join(r.Notices, "\n"), "ignored")
}

func TestStudentIsWarnedOfEditsThatCanCostEarlierPoints(t *testing.T) {
	l := newStudent(t, "2aa")
	l.write("2aa")
	l.succeeds("make project2aa")
	l.edit("raft/replication.go", `handleHeartbeat\(m \*Message`, "${0}, _ ...int")
	l.prepend("raft/raft.go", "becomeFollower", "r.vote = None")

	run := strings.Join(strings.Fields(l.fails("make project2ab")), " ")
	assert.Contains(t, run, "in the provided code: raft.handleHeartbeat")
	assert.Contains(t, run, "To check its points: make project2aa")
	status := strings.Join(strings.Fields(l.succeeds("make status")), " ")
	assert.Contains(t, status, "in the provided code: raft.handleHeartbeat")
	assert.Contains(t, status, "edited since")
}
