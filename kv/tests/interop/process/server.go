// A single store with its own scheduler in the same process.

package process

import (
	"cmp"
	"context"
	"fmt"
)

// Options say how to start a server. Only Dir must be set.
type Options struct {
	Dir    string        // data directory; made if it is missing. The log is the file Dir+".log"
	Engine string        // "pebble" or "badger"; empty means the server's default
	TLS    *Certificates // nil: plain connections

	// Addresses to listen on, host:port. Empty means a free port of the loopback interface. Clients
	// find a restarted server only at its old addresses.
	Store, Scheduler, Status string
}

// A Server is a running store with its own scheduler in the same process.
type Server struct {
	*child
	Store     string // address of the store, host:port
	Scheduler string // address of the scheduler, host:port; clients connect to it
	Status    string // address of metrics and profiles, host:port
}

// Start runs a server and waits until it serves. The process is killed when ctx ends.
func Start(ctx context.Context, p Programs, o Options) (*Server, error) {
	arguments := []string{
		"serve", "--data-dir", o.Dir, "--addr", cmp.Or(o.Store, anyPort), "--scheduler-addr",
		cmp.Or(o.Scheduler, anyPort), "--status-addr", cmp.Or(o.Status, anyPort),
	}
	if o.Engine != "" {
		arguments = append(arguments, "--engine", o.Engine)
	}
	c, says, err := launch(ctx, "the server", o.Dir, p.Server, append(arguments, o.TLS.Flags()...)...)
	if err != nil {
		return nil, err
	}
	s := &Server{child: c, Store: says["store"], Scheduler: says["scheduler"], Status: says["status"]}
	if s.Store == "" || s.Scheduler == "" {
		s.Kill()
		return nil, fmt.Errorf("the server's ready line has no addresses: %v", says)
	}
	return s, nil
}

// Close kills the server if it runs.
func (s *Server) Close() { s.Kill() }
