// The name and the path of the directory.

package tracedir

import (
	"fmt"
	"os"
	"path/filepath"
)

// Name returns the name of the directory. It contains the user's ID, because a class may share one
// machine, where only the user who created the directory can write to it.
func Name() string {
	return fmt.Sprintf("tinykv-traces-%d", os.Getuid())
}

// Path returns the path of a file in the directory, which is below [os.TempDir]. It creates
// neither the file nor the directory.
func Path(file string) string {
	return filepath.Join(os.TempDir(), Name(), file)
}
