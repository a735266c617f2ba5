// Tests for Script.Check. The "step" command forges messages that make correct nodes misbehave.

package rafttest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/internal/simkit"
)

func TestScriptReportsBrokenInvariants(t *testing.T) {
	const start = "cluster 3 no-prevote no-checkquorum; cut 3; campaign 1; settle; propose 1 x; settle; heal 3"
	for _, c := range []struct{ invariant, commands string }{
		{"election-safety", "campaign 3; step 2->3 VoteResp t2"},
		{"leader-completeness", "campaign 3; campaign 3; step 2->3 VoteResp t3"},
		{"log-matching", "step 1->3 App t2 index=1 logterm=1 terms=2,2"},
		{"state-machine-safety", "step 2->3 App t3 index=1 logterm=1 terms=3 commit=2"},
		{"linearizable-read", "step 2->3 App t3 index=1 logterm=1 terms=3,3,3 commit=4; cut 3; read 1 1; settle"},
	} {
		t.Run(c.invariant, func(t *testing.T) {
			var s Script
			var broken []string
			s.Check(func(f simkit.Failure) { broken = append(broken, f.Invariant) })
			run := func(commands string) {
				for command := range strings.SplitSeq(commands, "; ") {
					s.MustDo(command)
				}
			}
			run(start)
			assert.Empty(t, broken)
			run(c.commands)
			assert.Contains(t, broken, c.invariant)
		})
	}
}
