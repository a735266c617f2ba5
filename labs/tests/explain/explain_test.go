package explain

import (
	"flag"
	"slices"
	"strings"
	"testing"
)

func TestMessageHasFourPartsAndItsNotes(t *testing.T) {
	got := Rule{"INV-0.1", "water is wet"}.Message("pour", "wet\nand cold", "dry", "",
		"replay: go test", "check the tap")
	want := strings.Join([]string{
		"INV-0.1 is broken: water is wet.",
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

func TestBytesTellsNilFromEmptyAndShortens(t *testing.T) {
	for _, c := range []struct {
		in   []byte
		want string
	}{
		{nil, "nil"}, {[]byte{}, `""`}, {[]byte{0xff, 'a'}, `"\xffa"`},
		{[]byte(strings.Repeat("x", 50)), `"xxxxxxxxxxxxxxxx"… (50 bytes)`},
	} {
		if got := Bytes(c.in); got != c.want {
			t.Errorf("Bytes(%v) = %s, want %s", c.in, got, c.want)
		}
	}
}

func TestSeedsObeyTheFlags(t *testing.T) {
	defer func() { flag.Set("seed", "0"); flag.Set("seeds", "0") }()
	for _, c := range []struct {
		seed, seeds string
		want        []uint64
	}{{"0", "0", []uint64{1, 2, 3}}, {"7", "0", []uint64{7}}, {"0", "2", []uint64{1, 2}}, {"7", "2", []uint64{7, 8}}} {
		flag.Set("seed", c.seed)
		flag.Set("seeds", c.seeds)
		if got := Seeds(3); !slices.Equal(got, c.want) {
			t.Errorf("-seed=%s -seeds=%s: a test of three seeds plays %v, want %v", c.seed, c.seeds, got, c.want)
		}
	}
	if got, want := Replay(t, "1a", 7), "replay: make project1a RUN=TestSeedsObeyTheFlags SEED=7"; got != want {
		t.Errorf("the replay note is %q, want %q", got, want)
	}
}
