// Reloading the certificate files, and warning before a certificate expires.

package security

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// warningTime is how long before a certificate expires that warnings begin. A short-lived
// certificate triggers a warning only in the last fifth of its lifetime. It is usually renewed two
// thirds of the way through, so the warning appears only if renewal is overdue.
const warningTime = 30 * 24 * time.Hour

// certificates holds the contents of the files at one point in time.
type certificates struct {
	own     tls.Certificate
	trusted *x509.CertPool
	first   *x509.Certificate // the certificate that expires first: own, or a CA above it
}

// read reads the files. It returns an error if a file is invalid or if other processes would reject
// the certificate.
func (f Files) read() (*certificates, error) {
	text, err := os.ReadFile(f.CAPath)
	if err != nil {
		return nil, fmt.Errorf("%w: correct --ca-path", err)
	}
	c := &certificates{trusted: x509.NewCertPool()}
	if !c.trusted.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no certificate in PEM format: correct --ca-path", f.CAPath)
	}
	if c.own, err = tls.LoadX509KeyPair(f.CertPath, f.KeyPath); err != nil {
		return nil, fmt.Errorf("%w: correct --cert-path or --key-path", err)
	}
	chain, err := c.verify(x509.ExtKeyUsageClientAuth, "" /* any host */)
	if err != nil {
		return nil, fmt.Errorf(
			"servers would refuse %s (%w): use a clientAuth certificate signed by the CA in %s",
			f.CertPath, err, f.CAPath)
	}
	for _, link := range chain {
		if c.first == nil || link.NotAfter.Before(c.first.NotAfter) {
			c.first = link
		}
	}
	return c, nil
}

// verify checks this process's certificate the way the other end of a connection would. It returns
// the chain to a CA.
func (c *certificates) verify(usage x509.ExtKeyUsage, host string) ([]*x509.Certificate, error) {
	intermediates := x509.NewCertPool()
	for _, der := range c.own.Certificate[1:] { // the first element is the certificate itself
		link, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		intermediates.AddCert(link)
	}
	chains, err := c.own.Leaf.Verify(x509.VerifyOptions{
		Roots:         c.trusted,
		Intermediates: intermediates,
		KeyUsages:     []x509.ExtKeyUsage{usage},
		DNSName:       host,
	})
	if err != nil {
		return nil, err
	}
	return chains[0], nil
}

// reload rereads the files and checks the certificate against every host that has passed CheckHost.
// If the files are unusable, for example in the middle of a renewal, it returns the last good
// contents along with the error.
func (t *TLS) reload() (*certificates, error) {
	c, err := t.files.read()
	for host := range t.hosts.Range {
		if err == nil {
			err = t.checkHost(c, host.(string))
		}
	}
	if err != nil {
		return t.last.Load(), err
	}
	t.last.Store(c)
	return c, nil
}

// Check reads the files and reports any problem: a certificate has expired or will expire soon, or
// the new files are unusable. The first result describes the problem, and the second says what to
// do. Both are empty if there is no problem. critical is true if new connections will fail.
func (t *TLS) Check() (what, remedy string, critical bool) {
	if t == nil {
		return "", "", false
	}
	const renew = "renew the --cert-path and --ca-path files; no restart is needed"
	c, err := t.reload()
	name := c.first.Subject.CommonName
	end := c.first.NotAfter
	lifetime := end.Sub(c.first.NotBefore)
	switch left := time.Until(end); {
	case left <= 0:
		return fmt.Sprintf("the certificate %q has expired, so new connections fail", name), renew, true
	case err != nil:
		return "it is keeping its old certificate because the files can't be used: " + err.Error(), renew, false
	case left < min(warningTime, lifetime/5):
		return fmt.Sprintf("the certificate %q expires on %s", name, end.Format(time.RFC3339)), renew, false
	}
	return "", "", false
}

// Metrics returns a metric for the certificate's expiry time, or nothing if TLS is off.
func (t *TLS) Metrics() []prometheus.Collector {
	if t == nil {
		return nil
	}
	opts := prometheus.GaugeOpts{
		Name: "tinykv_certificate_expiry_timestamp_seconds",
		Help: "When this process's certificate or its CA's certificate expires.",
	}
	expiry := func() float64 { return float64(t.last.Load().first.NotAfter.Unix()) }
	return []prometheus.Collector{prometheus.NewGaugeFunc(opts, expiry)}
}
