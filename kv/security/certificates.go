// The content of the files: reading it again, and warning before it expires.

package security

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// warningTime is how long before its expiry a certificate causes a warning. A short-lived
// certificate causes the warning only in the last fifth of its life. It is usually renewed after
// two thirds, so the warning comes only if that renewal is overdue.
const warningTime = 30 * 24 * time.Hour

// certificates is what the files have contained at one time.
type certificates struct {
	own     tls.Certificate
	trusted *x509.CertPool
	first   *x509.Certificate // the certificate that expires first: own, or a CA above it
}

// read reads the files. It returns an error if a file is invalid, or if other processes would
// refuse the certificate.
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

// verify checks the certificate of this process as the other end of a connection does. It returns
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

// reload reads the files again, and checks the certificate for every host that has passed
// CheckHost. If the files can't be used, as in the middle of a renewal, reload returns the last
// good content together with the error.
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

// Check reads the files, and reports a problem: a certificate has expired or expires soon, or new
// files can't be used. The first result describes the problem, and the second says what to do. Both
// are empty if all is well. The result critical is true if new connections fail.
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

// Metrics returns the time at which the certificate expires, or nothing without TLS.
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
