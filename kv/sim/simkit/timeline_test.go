package simkit

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLongTimelineKeepsTheLastState(t *testing.T) {
	log := []string{"1.0 n1 is Candidate t1 commit 0 log from 1:", "2.0 n1 is Leader t1 commit 0 log from 1:"}
	page := string((&Timeline{EventLog: append(log, slices.Repeat([]string{"3.0 heal"}, maxRows)...)}).HTML())
	assert.Contains(t, page, "is Leader t1")
	assert.NotContains(t, page, "is Candidate t1")
}

func TestTextCannotEndTheScript(t *testing.T) {
	assert.Equal(t, 1, strings.Count(string((&Timeline{Failure: "</script>"}).HTML()), "</script>"))
}
