// Serving gRPC and HTTP on one port, as PD does.

package node

import (
	"net/http"
	"slices"
	"time"

	"github.com/soheilhy/cmux"

	"tinykv/internal/sys/listener"
	"tinykv/scheduler/httpapi"
)

// httpTimeout limits the time to read a request, the time to write a response, and the idle time
// between requests.
const httpTimeout = time.Minute

// serve hands each connection to the gRPC server if it starts with HTTP/2, or to the HTTP server if
// it starts with HTTP/1. gRPC could also run inside the HTTP server, but that is slower.
func (n *Node) serve(cfg *Config) {
	port := cmux.New(cfg.TLS.Listener(cfg.Listener))
	port.SetReadTimeout(listener.HandshakeTimeout)
	forGRPC := port.Match(cmux.HTTP2())
	forHTTP := port.Match(cmux.HTTP1Fast(http.MethodPatch)) // the default methods plus PATCH
	hosts := slices.Clone(cfg.AllowedHosts)
	for _, u := range cfg.AdvertiseClientURLs {
		hosts = append(hosts, u.Hostname())
	}
	handler := httpapi.New(n.server, cfg.TLS.Transport())
	n.http = listener.NewHTTPServer(handler, cfg.Logger, hosts...)
	n.http.ReadTimeout = httpTimeout
	n.http.WriteTimeout = httpTimeout

	// All three goroutines exit when the listener fails or is closed. Only n.server.Serve
	// distinguishes the two cases (it returns nil after Close), so only its error is reported.
	go func() { _ = port.Serve() }()
	go func() { _ = n.http.Serve(forHTTP) }()
	go func() { n.fail(n.server.Serve(forGRPC)) }()
}
