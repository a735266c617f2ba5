// The "remove-failed-stores" command.

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/kv/client"
	"tinykv/kv/security"
	"tinykv/kv/tools/admin"
)

func newRemoveFailedStoresCommand() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "remove-failed-stores ID,ID...",
		Short: "Last resort after quorum loss: rebuild regions from the surviving replicas",
		Long: `Remove stores that are permanently lost, and rebuild the regions that have no majority without them.

This may lose acknowledged writes, and the stores can never rejoin. If one of them can be restarted,
do that instead. The command shows its plan and asks for confirmation. Then all other stores
restart. If the command is interrupted, run it again. See doc/operations/recovery.md.`,
		Example: "  tinykv remove-failed-stores 2,3",
		Args:    cobra.MinimumNArgs(1),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "don't ask")
	return withCluster(cmd, func(ctx context.Context, c *client.Client, tls *security.TLS, args []string) error {
		failed, err := parseStoreIDs(args)
		if err != nil {
			return err
		}
		in := bufio.NewReader(cmd.InOrStdin()) // all prompts share one reader so that no buffered answer is lost
		r := admin.Recovery{Scheduler: c.Scheduler(), TLS: tls, Out: cmd.OutOrStdout()}
		r.Confirm = func() error {
			if yes {
				return nil
			}
			return confirm(ctx, in, cmd.OutOrStdout())
		}
		return r.RemoveFailedStores(ctx, failed)
	})
}

// parseStoreIDs returns the ids in arguments such as "2,3", sorted and without duplicates.
func parseStoreIDs(args []string) ([]uint64, error) {
	var ids []uint64
	for text := range strings.SplitSeq(strings.Join(args, ","), ",") {
		id, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%q is not a store id: use a list such as 2,3", text)
		}
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// confirm returns an error unless the user types "yes".
func confirm(ctx context.Context, in *bufio.Reader, out io.Writer) error {
	fmt.Fprint(out, "Type yes to continue: ")
	// A read can't be cancelled, so run it in a goroutine to let a signal interrupt the wait.
	answer := make(chan string, 1)
	go func() {
		line, _ := in.ReadString('\n')
		answer <- strings.TrimSpace(line)
	}()
	select {
	case line := <-answer:
		if line == "yes" {
			return nil
		}
	case <-ctx.Done():
	}
	return errors.New("no data was changed: type yes, or add --yes")
}
