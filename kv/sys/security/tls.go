// The files of a process, and the connections that it makes with them.

package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// idleTimeout is how long an HTTP connection stays open for the next request.
const idleTimeout = time.Minute

// Files are paths of PEM files: the certificates of the CAs that a process trusts, its own certificate, and its private key.
type Files struct{ CAPath, CertPath, KeyPath string }

// AddFlags defines the flags that set f. They have TiKV's names.
func (f *Files) AddFlags(flags *pflag.FlagSet) {
	flags.StringVar(&f.CAPath, "ca-path", "", "`FILE` with the certificate of the cluster's CA; all connections then use TLS")
	flags.StringVar(&f.CertPath, "cert-path", "", "`FILE` with the certificate of this process")
	flags.StringVar(&f.KeyPath, "key-path", "", "`FILE` with the private key of that certificate")
}

// TLS secures connections. Its methods may be called from any goroutine, and on nil.
type TLS struct {
	files     Files
	config    *tls.Config // for both ends of a connection
	transport *http.Transport
}

// Load reads the files. It returns nil if no path is set. It is an error if other processes would refuse the certificate.
func (f Files) Load() (*TLS, error) {
	if f == (Files{}) {
		return nil, nil
	}
	if f.CAPath == "" || f.CertPath == "" || f.KeyPath == "" {
		return nil, errors.New("TLS needs --ca-path, --cert-path and --key-path: set all three")
	}
	text, err := os.ReadFile(f.CAPath)
	if err != nil {
		return nil, fmt.Errorf("%w: correct --ca-path", err)
	}
	trusted := x509.NewCertPool()
	if !trusted.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no certificate in PEM format: correct --ca-path", f.CAPath)
	}
	own, err := tls.LoadX509KeyPair(f.CertPath, f.KeyPath)
	if err != nil {
		return nil, fmt.Errorf("%w: correct --cert-path or --key-path", err)
	}
	t := &TLS{files: f, config: &tls.Config{
		Certificates: []tls.Certificate{own}, RootCAs: trusted, ClientCAs: trusted, ClientAuth: tls.RequireAndVerifyClientCert,
	}}
	t.transport = &http.Transport{TLSClientConfig: t.Config(), IdleConnTimeout: idleTimeout}
	if err := t.verify(x509.ExtKeyUsageClientAuth, ""); err != nil {
		return nil, fmt.Errorf("servers would refuse %s (%w): use a certificate for clientAuth that the CA in %s has signed",
			f.CertPath, err, f.CAPath)
	}
	return t, nil
}

// CheckHost returns an error if clients that dial host would refuse the certificate.
func (t *TLS) CheckHost(host string) error {
	if t == nil {
		return nil
	}
	if err := t.verify(x509.ExtKeyUsageServerAuth, host); err != nil {
		return fmt.Errorf("clients would refuse %s (%w): use a certificate for serverAuth that names %s", t.files.CertPath, err, host)
	}
	return nil
}

// verify checks the certificate of this process as the other end of a connection does.
func (t *TLS) verify(usage x509.ExtKeyUsage, host string) error {
	own, intermediates := t.config.Certificates[0], x509.NewCertPool()
	for _, der := range own.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		intermediates.AddCert(c)
	}
	_, err := own.Leaf.Verify(x509.VerifyOptions{
		Roots: t.config.RootCAs, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{usage}, DNSName: host,
	})
	return err
}

// Files returns the files that t was loaded from.
func (t *TLS) Files() Files {
	if t == nil {
		return Files{}
	}
	return t.files
}

// Config returns a new configuration for package tls, or nil.
func (t *TLS) Config() *tls.Config {
	if t == nil {
		return nil
	}
	return t.config.Clone()
}

// Scheme returns the scheme of URLs: https or http.
func (t *TLS) Scheme() string {
	if t == nil {
		return "http"
	}
	return "https"
}

// CheckScheme returns an error for a URL with https if there is no TLS, and for any other URL if there is.
func (t *TLS) CheckScheme(urls ...string) error {
	for _, u := range urls {
		switch secure := strings.HasPrefix(u, "https://"); {
		case secure && t == nil:
			return fmt.Errorf("%s needs TLS: set --ca-path, --cert-path and --key-path", u)
		case !secure && t != nil:
			return fmt.Errorf("%s would not use TLS: with --ca-path, begin all URLs with https://", u)
		}
	}
	return nil
}

// Listener secures the connections of lis. The handshake is part of the first read or write, so the server's deadline bounds it.
func (t *TLS) Listener(lis net.Listener) net.Listener {
	if t == nil {
		return lis
	}
	c := t.Config()
	// With this order only gRPC clients get HTTP/2, because they offer nothing else. A port that serves gRPC and HTTP tells them
	// apart by the protocol.
	c.NextProtos = []string{"http/1.1", "h2"}
	return tls.NewListener(lis, c)
}

// DialOptions returns what a gRPC client needs in addition to the options of a plain connection.
func (t *TLS) DialOptions() []grpc.DialOption {
	if t == nil {
		return nil
	}
	return []grpc.DialOption{grpc.WithTransportCredentials(credentials.NewTLS(t.config))}
}

// Transport returns the transport of HTTP clients, for URLs with Scheme.
func (t *TLS) Transport() http.RoundTripper {
	if t == nil {
		return http.DefaultTransport
	}
	return t.transport
}
