// The "log" command.

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"tinykv/internal/screen"
	"tinykv/kv/node/datadir"
	"tinykv/kv/node/logview"
)

func newLogCommand() *cobra.Command {
	var (
		dataDir string
		asJSON  bool
	)
	cmd := &cobra.Command{
		Use:   "log --data-dir DIR [REGION [FROM [TO]]]",
		Short: "Print the Raft logs of a stopped store",
		Long: `Print the entries in a stopped store's Raft logs: those of every region, of one region, or of
one index or range in it. The directory is only read. For running stores, use the shell's log command.`,
		Example: "  tinykv log --data-dir /tmp/store1\n  tinykv log --data-dir /tmp/store1 1 6 20",
		Args:    cobra.MaximumNArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			if dataDir == "" {
				return errors.New("no data directory: set --data-dir; for running stores, use tinykv shell log REGION")
			}
			args = append(args, "", "", "")
			span, err := logview.ParseSpan(args[1], args[2])
			if err != nil {
				return err
			}
			return printLogs(cmd.OutOrStdout(), dataDir, args[0], span, asJSON)
		},
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", "", "the store's data directory")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a line of JSON for each region")
	return cmd
}

// printLogs prints the log of a region, or of all regions if region is empty. The zero span stands
// for all entries.
func printLogs(out io.Writer, dataDir, region string, span logview.Span, asJSON bool) (err error) {
	logs, err := logview.OpenStopped(dataDir)
	if errors.Is(err, datadir.ErrInUse) {
		return fmt.Errorf("%w, or use tinykv shell log REGION", err)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, logs.Close()) }()

	regions, err := logs.Regions()
	if err != nil {
		return err
	}
	if region != "" {
		id, err := strconv.ParseUint(region, 10, 64)
		if err != nil || !slices.Contains(regions, id) {
			return fmt.Errorf("the store has no region %.20q: leave it out to see them all", region)
		}
		regions = []uint64{id}
	}
	if span == (logview.Span{}) {
		span = logview.Span{From: 1, To: math.MaxUint64}
	}
	if len(regions) == 0 && !asJSON {
		_, err = fmt.Fprintln(out, "(the store has no regions)")
		return err
	}
	for _, id := range regions {
		table, err := logs.Table(id, span)
		if err != nil {
			return err
		}
		if asJSON {
			err = json.NewEncoder(out).Encode(table)
		} else {
			_, err = fmt.Fprintf(out, "region %d\n%s\n\n", id, table.Text(screen.Columns(out)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
