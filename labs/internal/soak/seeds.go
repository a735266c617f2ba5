// A record of which seeds have run, so that each soak tries new ones.

package soak

import (
	"fmt"
	"path/filepath"

	"tinykv/labs/internal/jsonfile"
)

// FirstNewSeed is greater than all the graded tests' seeds, which start at 1.
const FirstNewSeed = 1_000_001

// seedsFile stores each stage's next unused seed. The path is relative to the root of the tree.
const seedsFile = ".labs/seeds.json"

// NextSeed returns the first seed that neither the grader nor a soak has used for a stage.
func NextSeed(root, stage string) (uint64, error) {
	next, err := readSeeds(root)
	return max(next[stage], FirstNewSeed), err
}

// SetNextSeed records that a stage's seeds have been used up to, but not including, seed.
func SetNextSeed(root, stage string, seed uint64) error {
	file := filepath.Join(root, seedsFile)
	return jsonfile.Locked(file, func() error {
		next, err := readSeeds(root)
		if err != nil {
			return err
		}
		if next == nil {
			next = map[string]uint64{}
		}
		next[stage] = max(next[stage], seed) // a concurrent soak may be further ahead
		return jsonfile.Write(file, next)
	})
}

func readSeeds(root string) (next map[string]uint64, err error) {
	if _, err := jsonfile.Read(filepath.Join(root, seedsFile), &next); err != nil {
		return nil, fmt.Errorf("read which seeds have run: %w: remove %s", err, seedsFile)
	}
	return next, nil
}
