// The guard for all HTTP servers.

package listener

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// NewHTTPServer returns a server that responds with 403 to the requests a website can make a
// visitor's browser send:
//
//   - A cross-origin request that could change state.
//   - A request for a host name that is neither localhost nor in hosts. A site can make its own
//     name resolve to this machine (DNS rebinding), and the browser then treats this server as the
//     same origin. The attack requires a name, so requests for any IP address are accepted.
//
// A nil log discards the server's warnings.
func NewHTTPServer(handler http.Handler, log *slog.Logger, hosts ...string) *http.Server {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	handler = http.NewCrossOriginProtection().Handler(handler)
	hosts = append([]string{"localhost"}, hosts...)
	guard := func(w http.ResponseWriter, r *http.Request) {
		target := url.URL{Host: r.Host}
		host := strings.TrimSuffix(target.Hostname(), ".")
		if !isAllowed(host, hosts) {
			reason := fmt.Sprintf("this server doesn't recognize the name %q: use its IP address; a store or "+
				"scheduler accepts the names in --allowed-hosts", host)
			http.Error(w, reason, http.StatusForbidden)
			return
		}
		w.Header().Set("X-Frame-Options", "DENY") // a site could use a frame to trick a visitor into clicking
		handler.ServeHTTP(w, r)
	}
	return &http.Server{
		Handler:           http.HandlerFunc(guard),
		ReadHeaderTimeout: HandshakeTimeout,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
}

// isAllowed reports whether host is an IP address or is listed in names.
func isAllowed(host string, names []string) bool {
	address, _, _ := strings.Cut(host, "%") // an IPv6 address may name an interface
	if net.ParseIP(address) != nil {
		return true
	}
	return slices.ContainsFunc(names, func(name string) bool {
		return strings.EqualFold(strings.TrimSuffix(name, "."), host)
	})
}
