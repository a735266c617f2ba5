package front

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// A front has no authentication, so an unset variable must not expose it on every interface.
func TestEmptyAddressIsRejected(t *testing.T) {
	_, err := listen("")
	assert.ErrorContains(t, err, "is empty")
}
