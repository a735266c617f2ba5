// The manifest describes a backup and its data files. It is stored in backup.json, together with
// the SHA-256 of its text: {"sha256": "...", "backup": {...}}.

package backup

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"tinykv/internal/sys/atomicfile"
	backupfile "tinykv/kv/backup"
)

const (
	manifestName   = "backup.json"
	manifestFormat = 1
)

// Manifest describes a backup.
type Manifest struct {
	Format    int    `json:"format"`
	ClusterID uint64 `json:"cluster_id,string"`
	TS        uint64 `json:"timestamp,string"` // the transactional pairs are read at this timestamp
	Complete  bool   `json:"complete"`

	// Starts holds the regions' start keys as of when the backup began. It is empty in a complete
	// backup.
	Starts [][]byte `json:"starts,omitempty"`
	Files  []File   `json:"files,omitempty"` // empty until the backup is complete
}

// File describes a data file, which contains at least one pair.
type File struct {
	Name  string `json:"name"`
	Kind  Kind   `json:"kind"`
	First []byte `json:"first_key"`
	Last  []byte `json:"last_key"`
	backupfile.Summary
}

// Checksum returns the checksum of all pairs of the given kind.
func (m *Manifest) Checksum(kind Kind) (sum backupfile.Checksum) {
	for _, f := range m.Files {
		if f.Kind == kind {
			sum.Merge(f.Checksum)
		}
	}
	return sum
}

func (m *Manifest) save(dir string) error {
	text, err := json.MarshalIndent(m, "", " ")
	if err != nil {
		return err
	}
	sealed := fmt.Appendf(nil, "{\"sha256\": \"%x\", \"backup\": %s}\n", sha256.Sum256(text), text)
	return atomicfile.Write(atomicfile.OS, filepath.Join(dir, manifestName), sealed)
}

// loadManifest reads the manifest. Errors: fs.ErrNotExist, backupfile.ErrDamaged, or an I/O error.
func loadManifest(dir string) (*Manifest, error) {
	path := filepath.Join(dir, manifestName)
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var sealed struct {
		SHA256 string
		Backup json.RawMessage
	}
	damaged := fmt.Errorf("%s: %w", path, backupfile.ErrDamaged)
	if err := json.Unmarshal(data, &sealed); err != nil {
		return nil, damaged
	}
	if fmt.Sprintf("%x", sha256.Sum256(sealed.Backup)) != sealed.SHA256 {
		return nil, damaged
	}
	m := new(Manifest)
	if err := json.Unmarshal(sealed.Backup, m); err != nil {
		return nil, damaged
	}
	if m.Format != manifestFormat {
		return nil, fmt.Errorf("%s has format %d, but this version reads format %d: use the version that wrote it",
			path, m.Format, manifestFormat)
	}
	return m, nil
}

// read calls visit for each pair in a data file and returns a description of what it read. Errors:
// fs.ErrNotExist, backupfile.ErrDamaged, an I/O error, or the error from visit.
func (f File) read(dir string, visit func(backupfile.Pair) error) (File, error) {
	found := File{Name: f.Name, Kind: f.Kind}
	if !filepath.IsLocal(f.Name) {
		return found, fs.ErrNotExist
	}
	in, err := os.Open(filepath.Join(dir, f.Name))
	if err != nil {
		return found, err
	}
	defer in.Close()
	r := backupfile.NewReader(in)
	for {
		p, err := r.Next()
		if errors.Is(err, io.EOF) {
			found.Summary = r.Summary()
			return found, nil
		}
		if err != nil {
			return found, fmt.Errorf("%s: %w", in.Name(), err)
		}
		found.note(p.Key)
		if err := visit(p); err != nil {
			return found, err
		}
	}
}

// note updates First and Last with the next key in the file.
func (f *File) note(key []byte) {
	if f.First == nil {
		f.First = append([]byte{}, key...)
	}
	f.Last = append(f.Last[:0], key...)
}

// after returns the smallest key greater than the file's last key.
func (f File) after() []byte { return append(slices.Clip(f.Last), 0) }
