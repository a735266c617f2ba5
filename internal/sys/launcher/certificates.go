// Certificates for processes that use TLS.

package launcher

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
)

// Certificates holds the files for a CA and one certificate for the loopback interface. A nil
// *Certificates means no TLS, and its methods return nil.
type Certificates struct {
	CA, Cert, Key string // paths
	config        *tls.Config
}

// NewCertificates runs "tinykv certs", which creates dir with new certificates, and loads them.
func NewCertificates(ctx context.Context, kv Program, dir string) (*Certificates, error) {
	if err := kv.run(ctx, "certs", dir, "127.0.0.1"); err != nil {
		return nil, fmt.Errorf("create certificates: %w", err)
	}
	c := &Certificates{
		CA:   filepath.Join(dir, "ca.pem"),
		Cert: filepath.Join(dir, "cert.pem"),
		Key:  filepath.Join(dir, "key.pem"),
	}
	own, err := tls.LoadX509KeyPair(c.Cert, c.Key)
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(c.CA)
	if err != nil {
		return nil, err
	}
	c.config = &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: x509.NewCertPool()}
	c.config.RootCAs.AppendCertsFromPEM(ca)
	return c, nil
}

// flags returns the flags that make tinykv use the certificates.
func (c *Certificates) flags() []string {
	if c == nil {
		return nil
	}
	return []string{"--ca-path", c.CA, "--cert-path", c.Cert, "--key-path", c.Key}
}

// Config returns a new client configuration.
func (c *Certificates) Config() *tls.Config {
	if c == nil {
		return nil
	}
	return c.config.Clone()
}
