package explain

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMessageHasFourPartsAndItsNotes(t *testing.T) {
	rule := Rule{ID: "INV-0.1", Says: "water is wet"}
	notes := []string{"", "replay: go test", "check the tap"} // empty, labelled, unlabelled
	got := rule.Message("pour", "wet\nand cold", "dry", notes...)
	want := strings.Join([]string{
		"A step fails in a test of INV-0.1: water is wet.",
		"    done:     pour",
		"    expected: wet",
		"              and cold",
		"    got:      dry",
		"    replay:   go test",
		"    note:     check the tap",
	}, "\n")
	if got != want {
		t.Fatalf("got\n%s\nwant\n%s", got, want)
	}
}

func TestMismatchTellsAnErrorsTextFromTheError(t *testing.T) {
	want := errors.New("the disk fails")
	assert.Contains(t, Mismatch(fmt.Errorf("read: %v", want), want), "use %w, not %v")
	assert.Equal(t, "error: read: the disk fails", Mismatch(fmt.Errorf("read: %w", want), want))
	assert.Equal(t, "error: timeout", Mismatch(errors.New("timeout"), want))
	assert.Equal(t, "no error", Mismatch(nil, want))
}

func TestBytesTellsNilFromEmptyAndShortens(t *testing.T) {
	for _, c := range []struct {
		in   []byte
		want string
	}{
		{nil, "nil"},
		{[]byte{}, `""`},
		{[]byte{0xff, 'a'}, `"\xffa"`},
		{[]byte(strings.Repeat("x", 50)), `"xxxxxxxxxxxxxxxx"… (50 bytes)`},
	} {
		if got := Bytes(c.in); got != c.want {
			t.Errorf("Bytes(%v) = %s, want %s", c.in, got, c.want)
		}
	}
}
