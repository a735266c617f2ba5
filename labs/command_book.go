// labs book: the guide and the handouts as a website.

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"

	"github.com/spf13/cobra"

	"tinykv/kv/sys/listener"
	"tinykv/labs/internal/book"
	"tinykv/labs/internal/workspace"
)

func init() {
	address, export := "", ""
	command := &cobra.Command{
		Use:   "book",
		Short: "Read the guide and the handouts in a browser",
		Long: `Serve the guide and all handouts as a website on this machine, until you press ctrl-C.

With --export, write it as static files instead: they need no server and no network.`,
		Example: "  labs book\n  labs book --export site",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			here, err := workspace.Find(".")
			if err != nil {
				return err
			}
			pages, err := book.Build(os.DirFS(here.Root))
			if err != nil {
				return fmt.Errorf("build the book: %w", err)
			}
			if export != "" {
				if err := pages.WriteTo(export); err != nil {
					return fmt.Errorf("write the book: %w", err)
				}
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "Open %s/index.html in a browser.\n", export)
				return err
			}
			return serveBook(cmd, pages, address)
		},
	}
	command.Flags().StringVar(&address, "addr", "127.0.0.1:8080", "address to serve at; port 0 takes a free one")
	command.Flags().StringVar(&export, "export", "", "write static files to this directory")
	register(command)
}

// serveBook serves the pages until the command's context ends.
func serveBook(cmd *cobra.Command, pages book.Files, address string) error {
	dir, err := os.MkdirTemp("", "tinykv-book-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := pages.WriteTo(dir); err != nil {
		return err
	}
	lis, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("%w: choose another address, as in make book ADDR=127.0.0.1:8081", err)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "The book is at http://%s. Press ctrl-C to stop.\n", lis.Addr())
	host, _, _ := net.SplitHostPort(address)
	files := http.FileServer(http.Dir(dir))
	server := listener.NewHTTPServer(files, nil /* no log */, host)
	stop := context.AfterFunc(cmd.Context(), func() { _ = server.Close() })
	defer stop()
	if err := server.Serve(lis); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
