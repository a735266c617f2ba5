package node

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestUnknownOptimizationIsRefused(t *testing.T) {
	c := Config{DataDir: "data", Without: []string{"pipeline"}}
	assert.ErrorContains(t, c.check(), "--without pipeline: use some of batched-apply, ")
	c = Config{DataDir: "data", With: []string{"async"}}
	assert.ErrorContains(t, c.check(), "--with async: use some of async-apply, ")
}
