// labs study: builds and runs one of the programs in labs/study.

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
	"tinykv/labs/study/request"
)

func init() { register(studyCommand()) }

func studyCommand() *cobra.Command {
	var r request.Request
	command := &cobra.Command{
		Use:   "study [NAME...]",
		Short: "Compare a cluster without and with each optimization",
		Long: `Run a workload without and with an optimization, and print both results. Without a NAME, print one
line for each optimization: what it gains and what it costs. doc/optimizations has a page for each.

The cluster runs in virtual time, so the figures are equal on every machine. Each experiment has a
network, a disk and a number of clients that suit it; the flags replace them. In a workspace the
cluster runs the stages that you have completed.`,
		Example: "  labs study\n  labs study pipelining --network 40ms --disk 100us\n" +
			"  labs study leases --clients 1 --svg leases.svg",
		RunE: func(cmd *cobra.Command, names []string) error {
			r.Names = names
			if err := r.Check(cmd.Flags().Changed); err != nil {
				return err
			}
			program, err := buildStudy(cmd, &r)
			if err != nil {
				return err
			}
			run := exec.CommandContext(cmd.Context(), program, r.Encode())
			run.Stdout = cmd.OutOrStdout()
			run.Stderr = cmd.ErrOrStderr()
			run.Cancel = func() error { return run.Process.Signal(os.Interrupt) }
			run.WaitDelay = 10 * time.Second
			return silentIfExited(run.Run())
		},
	}
	flags := command.Flags()
	flags.DurationVar(&r.Network, "network", 0,
		"time of a round trip: 200us in a rack, 1ms between zones, 10ms between cities")
	flags.DurationVar(&r.Disk, "disk", 0, "time of a sync: 100us on a local SSD, 1ms in a cloud, 10ms on a hard disk")
	flags.IntVar(&r.Clients, "clients", 0,
		"number of concurrent clients, except in experiments about faults and idle regions")
	flags.BoolVar(&r.Real, "real", false, "run three real stores on this machine, and report their processor time")
	flags.BoolVar(&r.JSON, "json", false, "print JSON")
	flags.BoolVar(&r.CSV, "csv", false, "print CSV")
	flags.StringVar(&r.SVG, "svg", "", "also write a chart to this `file`")
	flags.StringVar(&r.HTML, "html", "", "also draw the messages of one operation, as a page in this `file`")
	flags.BoolVar(&r.Off, "off", false, "draw the operation without the optimization")
	return command
}

// buildStudy builds the program that runs the study r, and returns its path. If r.Real asks for
// real stores, it also builds the program kv, and sets r.Server to its path.
func buildStudy(cmd *cobra.Command, r *request.Request) (program string, err error) {
	const noStage = ""
	if !r.Real {
		return buildProgram(cmd.Context(), cmd.ErrOrStderr(), noStage, "./labs/study/virtual", "study")
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "The first build takes a few minutes. Then each comparison takes about 15 seconds.")
	if r.Server, err = buildProgram(cmd.Context(), cmd.ErrOrStderr(), noStage, "./kv", "kv"); err != nil {
		return "", err
	}
	return buildProgram(cmd.Context(), cmd.ErrOrStderr(), noStage, "./labs/study/real", "study-real")
}

// buildProgram builds a package as bin/NAME, and returns the path. Stages that a learner has not
// completed come from the reference. If stage is not "", the program has the learner's code of that
// stage, complete or not: see workspace.Tree.Overlay.
func buildProgram(ctx context.Context, stderr io.Writer, stage, pkg, name string) (string, error) {
	here, err := workspace.Find(".")
	if err != nil {
		return "", err
	}
	changes, err := here.Overlay(stage)
	if err != nil {
		return "", err
	}
	mounted, err := overlay.Mount(here.Root, changes)
	if err != nil {
		return "", err
	}
	defer mounted.Close()
	program := filepath.Join(here.Root, "bin", name)
	build := exec.CommandContext(ctx, "go", "build", "-trimpath",
		"-buildvcs=false", mounted.Flag(), "-o", program, pkg)
	build.Dir = here.Root
	build.Stderr = stderr
	if err := build.Run(); err != nil {
		return "", fmt.Errorf("build %s: %w", pkg, err)
	}
	return program, nil
}
