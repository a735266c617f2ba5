// The "certs" command.

package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"tinykv/internal/sys/tilde"
	"tinykv/kv/security"
)

func newCertsCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "certs DIRECTORY HOST...",
		Short: "Create certificates for a cluster with TLS",
		Long: `Create a directory with a new certificate authority and one certificate, valid for clients and for
servers on the given hosts. Both expire after a year. The command prints the flags that schedulers,
stores and the shell need.`,
		Example: "  tinykv certs tls 127.0.0.1 localhost",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) < 2 {
				return errors.New("specify a new directory and the cluster's hosts, as in: certs tls 127.0.0.1")
			}
			if err := tilde.Check(args[0]); err != nil {
				return err
			}
			f, err := security.Generate(args[0], args[1:]...)
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "--ca-path %s --cert-path %s --key-path %s\n",
				f.CAPath, f.CertPath, f.KeyPath)
			return nil
		},
	}
}
