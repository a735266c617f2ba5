// Seen: which tiers the student has seen, stored in .labs/hints.json.

package hint

import (
	"fmt"
	"path/filepath"

	"tinykv/labs/internal/jsonfile"
)

// SeenFile is the path of the record, relative to the root of the tree.
const SeenFile = ".labs/hints.json"

// Seen maps a hint ID to the highest tier shown, from 1 to 3.
type Seen map[string]int

// ReadSeen reads the record, which is empty if the file doesn't exist.
func ReadSeen(root string) (Seen, error) {
	seen := Seen{}
	if _, err := jsonfile.Read(filepath.Join(root, filepath.FromSlash(SeenFile)), &seen); err != nil {
		return nil, fmt.Errorf("read which hints were shown: %w: remove %s", err, SeenFile)
	}
	if seen == nil { // the file contains null
		seen = Seen{}
	}
	return seen, nil
}

// Show records that a tier was shown, both in s and in the file, which another command may have
// changed since s was read.
func (s Seen) Show(root, id string, tier int) error {
	s[id] = max(s[id], tier)
	file := filepath.Join(root, filepath.FromSlash(SeenFile))
	err := jsonfile.Locked(file, func() error {
		stored, err := ReadSeen(root)
		if err != nil {
			return err
		}
		stored[id] = max(stored[id], tier)
		return jsonfile.Write(file, stored)
	})
	if err != nil {
		return fmt.Errorf("record that hint %s was shown: %w", id, err)
	}
	return nil
}
