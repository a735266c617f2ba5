// Folders and zip files. Both are read as an fs.FS.

package handin

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"tinykv/labs/internal/overlay"
)

const (
	// listBytesPerEntry is a generous average: an entry takes 46 bytes, its name and some times.
	listBytesPerEntry = 256
	// trailerBytes covers the search for the end of the list, which a long comment may follow.
	trailerBytes = 128 << 10
	// maxNameBytes is the longest path on Linux. Package zip's time is quadratic in that length.
	maxNameBytes = 4096
	// maxZipDepth leaves room for the folders of a download above a submission.
	maxZipDepth = maxDepth + 4
)

// Folder is a directory on disk. Unlike [os.DirFS], it accepts names that aren't UTF-8.
type Folder string

// Open implements fs.FS.
func (f Folder) Open(name string) (fs.File, error) { return os.Open(filepath.Join(string(f), name)) }

// Stat implements fs.StatFS, so that a named pipe is not opened.
func (f Folder) Stat(name string) (fs.FileInfo, error) {
	return os.Stat(filepath.Join(string(f), name))
}

// OpenZip returns the contents of a zip file, unless it has more than maxEntries entries. Package
// zip reads their whole list into memory, and a small file can list millions. OpenZip doesn't limit
// their size.
func OpenZip(file *os.File, maxEntries int) (fs.FS, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	limited := &limitedReader{file, int64(maxEntries)*listBytesPerEntry + trailerBytes}
	archive, err := zip.NewReader(limited, info.Size())
	if errors.Is(err, errLimit) || err == nil && len(archive.File) > maxEntries {
		return nil, fmt.Errorf("it has more than %d files, or their names are too long", maxEntries)
	}
	if err != nil {
		return nil, err
	}
	limited.left = math.MaxInt64

	byName := map[string]*zip.File{} // a file added again replaces its earlier version
	for _, entry := range archive.File {
		if len(entry.Name) > maxNameBytes {
			return nil, fmt.Errorf("it has a file whose name is longer than %d bytes", maxNameBytes)
		}
		entry.Name = mended(entry.Name)
		byName[entry.Name] = entry
	}
	// Package zip makes an entry for each folder in a name, even where nothing will look.
	archive.File = slices.DeleteFunc(archive.File, func(entry *zip.File) bool {
		return byName[entry.Name] != entry || entry.Name == "./" || strings.Count(entry.Name, "/") > maxZipDepth
	})
	return archive, nil
}

// mended returns a path that package fs accepts. Windows separates folders with backslashes, and
// writes names in a local encoding such as GBK. Such a name is escaped as in a URL.
func mended(name string) string {
	parts := strings.Split(strings.ReplaceAll(name, `\`, "/"), "/")
	for i, part := range parts {
		if !utf8.ValidString(part) {
			parts[i] = url.PathEscape(part)
		}
	}
	return strings.Join(parts, "/")
}

var errLimit = errors.New("the limit is reached")

// limitedReader fails once it has read a number of bytes. It is not safe for concurrent use.
type limitedReader struct {
	from io.ReaderAt
	left int64
}

func (r *limitedReader) ReadAt(p []byte, offset int64) (int, error) {
	if r.left -= int64(len(p)); r.left < 0 {
		return 0, errLimit
	}
	return r.from.ReadAt(p, offset)
}

// Zip returns a zip file that holds the files.
func Zip(files overlay.Files) ([]byte, error) {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for _, p := range files.Paths() {
		// Unless the entry says that it comes from Unix, unzip takes its name for one in a DOS code
		// page.
		header := &zip.FileHeader{Name: p, Method: zip.Deflate}
		header.Modified = time.Date(1980, 1, 2, 0, 0, 0, 0, time.UTC) // fixed, and valid in any time zone
		header.SetMode(0o644)
		w, err := archive.CreateHeader(header)
		if err == nil {
			_, err = w.Write(files[p])
		}
		if err != nil {
			return nil, err
		}
	}
	err := archive.Close()
	return out.Bytes(), err
}
