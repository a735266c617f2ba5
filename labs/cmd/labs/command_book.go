// labs book: the guide and the handouts as a website.

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"

	"github.com/spf13/cobra"

	"tinykv/internal/sys/listener"
	"tinykv/labs/internal/book"
	"tinykv/labs/internal/wasm"
	"tinykv/labs/internal/workspace"
)

func init() {
	address, export := "", ""
	command := &cobra.Command{
		Use:   "book",
		Short: "Read the guide and the handouts in a browser",
		Long: `Serve the guide and all handouts as a website on this machine until you press ctrl-C.

With --export, write it as static files instead: they need no server and no network. The command
overwrites files only in a directory that holds an earlier export.`,
		Example: "  bin/labs book\n  bin/labs book --export site",
		Args:    cobra.NoArgs,
		RunE: inTree(func(cmd *cobra.Command, _ []string, here *workspace.Tree) error {
			fmt.Fprintln(cmd.ErrOrStderr(), "Building the book. This takes a few seconds.")
			files, err := here.Pages()
			if err != nil {
				return err
			}
			pages, err := book.Build(files)
			if err != nil {
				return fmt.Errorf("build the book: %w", err)
			}
			if export != "" {
				if err := pages.CheckExport(export); err != nil {
					return fmt.Errorf("write the book: %w", err)
				}
				fmt.Fprintln(cmd.ErrOrStderr(), compilingModule)
				if pages[book.Module], err = bookModule(cmd.Context(), here); err != nil {
					return err
				}
				if err := pages.WriteTo(export); err != nil {
					return fmt.Errorf("write the book: %w", err)
				}
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "Open %s/index.html in a browser.\n", export)
				return err
			}
			return serveBook(cmd, here, pages, address)
		}),
	}
	command.Flags().StringVar(&address, "addr", "127.0.0.1:8080", "address to listen on; port 0 picks a free port")
	command.Flags().StringVar(&export, "export", "", "write static files to this directory")
	register(command)
}

// compilingModule explains the wait while package wasm builds a module.
const compilingModule = "Compiling the scenes so you can “Take over” in the browser. The first time takes a minute."

// bookModule builds the book's module. The book's scenes run on the reference, even in a workspace.
func bookModule(ctx context.Context, here *workspace.Tree) ([]byte, error) {
	if !here.Student {
		return wasm.ForBook(ctx, here.Root)
	}
	// An overlay would not hide the files that the student has added, so build in a copy.
	reference, err := here.Reference()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "tinykv-book-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := reference.WriteTo(dir); err != nil {
		return nil, err
	}
	return wasm.ForBook(ctx, dir)
}

// serveBook serves the pages until the command's context is done. It builds the module in the
// background, so only a reader who takes over may have to wait.
func serveBook(cmd *cobra.Command, here *workspace.Tree, pages book.Files, address string) error {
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

	addModule := sync.OnceFunc(func() {
		module, err := bookModule(cmd.Context(), here)
		if err == nil {
			err = book.Files{book.Module: module}.WriteTo(dir)
		}
		if err != nil && cmd.Context().Err() == nil {
			fmt.Fprintln(cmd.ErrOrStderr(), "You can watch the scenes, but not take over:", err)
		}
	})
	go addModule()
	defer addModule() // waits until an interrupted build has removed its files

	host, _, _ := net.SplitHostPort(address)
	files := http.FileServer(http.Dir(dir))
	serve := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/"+book.Module {
			addModule()
		}
		files.ServeHTTP(w, r)
	}
	server := listener.NewHTTPServer(http.HandlerFunc(serve), nil /* no log */, host)
	stop := context.AfterFunc(cmd.Context(), func() { _ = server.Close() })
	defer stop()
	if err := server.Serve(lis); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
