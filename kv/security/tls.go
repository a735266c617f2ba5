// A process's TLS files and the connections it makes with them.

package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// idleTimeout is how long an HTTP connection stays open waiting for the next request.
const idleTimeout = time.Minute

var plainTransport = &http.Transport{IdleConnTimeout: idleTimeout}

// Files holds the paths to a process's PEM files: the CA certificates it trusts, its own
// certificate, and its private key.
type Files struct{ CAPath, CertPath, KeyPath string }

// AddFlags defines the flags that set f. Their names match TiKV's.
func (f *Files) AddFlags(flags *pflag.FlagSet) {
	flags.StringVar(&f.CAPath, "ca-path", "",
		"`FILE` with the cluster's CA certificate; all connections then use TLS")
	flags.StringVar(&f.CertPath, "cert-path", "", "`FILE` with this process's certificate")
	flags.StringVar(&f.KeyPath, "key-path", "", "`FILE` with that certificate's private key")
}

// TLS secures connections. Its methods may be called from any goroutine and on a nil receiver.
type TLS struct {
	files     Files
	last      atomic.Pointer[certificates] // the last good contents of the files
	hosts     sync.Map                     // the set of hosts that have passed CheckHost
	transport *http.Transport
}

// Load reads the files. It returns nil if no path is set, and an error if other processes would
// reject the certificate.
func (f Files) Load() (*TLS, error) {
	if f == (Files{}) {
		return nil, nil
	}
	if f.CAPath == "" || f.CertPath == "" || f.KeyPath == "" {
		return nil, errors.New("TLS needs --ca-path, --cert-path and --key-path: set all three")
	}
	t := &TLS{files: f}
	if _, err := t.reload(); err != nil {
		return nil, err
	}
	t.transport = &http.Transport{
		IdleConnTimeout: idleTimeout,
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			dialer := &tls.Dialer{Config: t.Config()} // reads the files for each connection
			return dialer.DialContext(ctx, network, addr)
		},
	}
	return t, nil
}

// CheckHost returns an error if clients dialing host would reject the certificate. Otherwise t
// remembers the host and accepts renewed files only if they are also valid for it.
func (t *TLS) CheckHost(host string) error {
	if t == nil {
		return nil
	}
	err := t.checkHost(t.last.Load(), host)
	if err == nil {
		t.hosts.Store(host, true)
	}
	return err
}

func (t *TLS) checkHost(c *certificates, host string) error {
	if _, err := c.verify(x509.ExtKeyUsageServerAuth, host); err != nil {
		return fmt.Errorf("clients would refuse %s (%w): use a serverAuth certificate that names %s",
			t.files.CertPath, err, host)
	}
	return nil
}

// Files returns the files that t was loaded from.
func (t *TLS) Files() Files {
	if t == nil {
		return Files{}
	}
	return t.files
}

// Config reads the files and returns a configuration for either end of a connection. It returns nil
// if t is nil.
func (t *TLS) Config() *tls.Config {
	if t == nil {
		return nil
	}
	c, _ := t.reload() // Check reports the error
	return &tls.Config{
		Certificates:           []tls.Certificate{c.own},
		RootCAs:                c.trusted,
		ClientCAs:              c.trusted,
		ClientAuth:             tls.RequireAndVerifyClientCert,
		SessionTicketsDisabled: true, // a resumed session would outlive its certificate
	}
}

// Scheme returns the URL scheme: https or http.
func (t *TLS) Scheme() string {
	if t == nil {
		return "http"
	}
	return "https"
}

// Listener secures the connections accepted by lis. The handshake is part of the first read or
// write, so the server's deadline applies to it.
func (t *TLS) Listener(lis net.Listener) net.Listener {
	if t == nil {
		return lis
	}
	return tls.NewListener(lis, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		c := t.Config()
		// The server picks the first of these protocols that the client offers, so only gRPC
		// clients, which offer nothing else, get HTTP/2. A port that serves both gRPC and HTTP uses
		// the chosen protocol to tell clients apart.
		c.NextProtos = []string{"http/1.1", "h2"}
		return c, nil
	}})
}

// DialOptions returns the options a gRPC client needs beyond those for a plaintext connection.
func (t *TLS) DialOptions() []grpc.DialOption {
	if t == nil {
		return nil
	}
	creds := reloading{TransportCredentials: credentials.NewTLS(t.Config()), tls: t}
	return []grpc.DialOption{grpc.WithTransportCredentials(creds)}
}

// reloading implements gRPC client credentials that reread the files for each new connection.
type reloading struct {
	credentials.TransportCredentials
	tls *TLS
}

// ClientHandshake implements credentials.TransportCredentials.
func (r reloading) ClientHandshake(
	ctx context.Context, authority string, c net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	return credentials.NewTLS(r.tls.Config()).ClientHandshake(ctx, authority, c)
}

// Clone implements credentials.TransportCredentials.
func (r reloading) Clone() credentials.TransportCredentials { return r }

// Transport returns the transport for HTTP clients, for URLs built with Scheme. Like package dial,
// it doesn't use a proxy.
func (t *TLS) Transport() http.RoundTripper {
	if t == nil {
		return plainTransport
	}
	return t.transport
}
