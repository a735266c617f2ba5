// The directory's name and path.

package tracedir

import (
	"fmt"
	"os"
	"path/filepath"
)

// Name returns the directory's name. It includes the user ID because a class may share one machine,
// where only the user who created the directory can write to it.
func Name() string {
	return fmt.Sprintf("tinykv-traces-%d", os.Getuid())
}

// Path returns the path of a file in the directory, which is under [os.TempDir]. It creates neither
// the file nor the directory.
func Path(file string) string {
	return filepath.Join(os.TempDir(), Name(), file)
}
