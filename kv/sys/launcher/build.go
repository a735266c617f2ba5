// Building servers from source.

package launcher

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
)

// Build compiles main packages of the module in the directory root. output is an absolute path: an
// existing directory, or a file if there is one package. The error has the compiler's messages.
func Build(ctx context.Context, root, output string, packages ...string) error {
	build := exec.CommandContext(ctx, "go", append([]string{"build", "-trimpath", "-o", output}, packages...)...)
	build.Dir = root
	if messages, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s in %s: %w\n%s", strings.Join(packages, " and "), root, err, messages)
	}
	return nil
}
