// Certificates for a first cluster and for tests.

package security

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"
)

// Generate creates dir with a new CA and one certificate, valid for clients and for servers on
// hosts. Both expire after a year. The CA's key is discarded, so it can never sign another
// certificate. It is an error if dir already exists.
func Generate(dir string, hosts ...string) (Files, error) {
	// Describe the two certificates.
	from := time.Now().Add(-time.Hour) // other clocks may be behind
	ca := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "TinyKV CA"},
		NotBefore:             from,
		NotAfter:              from.AddDate(1, 0, 0),
		KeyUsage:              x509.KeyUsageCertSign,
		IsCA:                  true,
		BasicConstraintsValid: true,
		// All generated CAs have the same name. OpenSSL tells them apart by this id, and its strict
		// check requires the certificate to repeat it.
		SubjectKeyId: []byte(rand.Text()),
	}
	cert := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "TinyKV"},
		NotBefore:   ca.NotBefore,
		NotAfter:    ca.NotAfter,
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			cert.IPAddresses = append(cert.IPAddresses, ip)
		} else {
			cert.DNSNames = append(cert.DNSNames, host)
		}
	}

	// Generate a key for each certificate. The CA's key signs both certificates.
	caKey, caErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	key, keyErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(caErr, keyErr); err != nil {
		return Files{}, err
	}
	caDER, caErr := x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey)
	certDER, certErr := x509.CreateCertificate(rand.Reader, cert, ca, key.Public(), caKey)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(caErr, certErr, keyErr); err != nil {
		return Files{}, err
	}

	// Write the files.
	if err := os.Mkdir(dir, 0o700); err != nil {
		return Files{}, fmt.Errorf("%w: specify a new directory inside an existing one", err)
	}
	f := Files{
		CAPath:   filepath.Join(dir, "ca.pem"),
		CertPath: filepath.Join(dir, "cert.pem"),
		KeyPath:  filepath.Join(dir, "key.pem"),
	}
	caErr = writePEM(f.CAPath, "CERTIFICATE", caDER)
	certErr = writePEM(f.CertPath, "CERTIFICATE", certDER)
	keyErr = writePEM(f.KeyPath, "PRIVATE KEY", keyDER)
	return f, errors.Join(caErr, certErr, keyErr)
}

func writePEM(path, kind string, der []byte) error {
	return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
}
