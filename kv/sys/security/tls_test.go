package security

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func generate(t *testing.T, host string) *TLS {
	t.Helper()
	files, err := Generate(filepath.Join(t.TempDir(), "certs"), host)
	require.NoError(t, err)
	loaded, err := files.Load()
	require.NoError(t, err)
	return loaded
}

// call sends one request to a new server.
func call(server *TLS, client http.RoundTripper) error {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Listener, s.Config.ErrorLog = server.Listener(s.Listener), log.New(io.Discard, "", 0)
	s.Start()
	defer s.Close()
	res, err := (&http.Client{Transport: client}).Get(server.Scheme() + "://" + s.Listener.Addr().String())
	if err != nil {
		return err
	}
	return res.Body.Close()
}

func TestProcessesOfOneCAConnect(t *testing.T) {
	ours := generate(t, "127.0.0.1")
	assert.NoError(t, call(ours, ours.Transport()))
}

func TestWithoutFilesConnectionsArePlain(t *testing.T) {
	none, err := Files{}.Load()
	require.NoError(t, err)
	assert.NoError(t, call(none, none.Transport()))
}

func TestServerRefusesClientsWithoutACertificateOfItsCA(t *testing.T) {
	ours := generate(t, "127.0.0.1")
	for name, certificates := range map[string][]tls.Certificate{"none": nil, "another CA": generate(t, "127.0.0.1").config.Certificates} {
		config := ours.Config()
		config.Certificates = certificates
		assert.Error(t, call(ours, &http.Transport{TLSClientConfig: config}), name)
	}
}

func TestClientRefusesAServerOfAnotherCA(t *testing.T) {
	assert.ErrorContains(t, call(generate(t, "127.0.0.1"), generate(t, "127.0.0.1").Transport()), "unknown authority")
}

func TestCertificateIsValidOnlyForItsHosts(t *testing.T) {
	ours := generate(t, "store1.example")
	assert.NoError(t, ours.CheckHost("store1.example"))
	assert.ErrorContains(t, ours.CheckHost("127.0.0.1"), "that names 127.0.0.1")
	assert.ErrorContains(t, call(ours, ours.Transport()), "certificate for 127.0.0.1")
}

func TestLoadSaysWhichFileIsWrong(t *testing.T) {
	f, other := generate(t, "a").Files(), generate(t, "a").Files()
	for want, files := range map[string]Files{
		"set all three":                     {f.CAPath, "", f.KeyPath},
		"correct --ca-path":                 {f.CAPath + ".missing", f.CertPath, f.KeyPath},
		"contains no certificate":           {f.KeyPath, f.CertPath, f.KeyPath},
		"correct --cert-path or --key-path": {f.CAPath, f.CertPath, other.KeyPath},
		"servers would refuse":              {other.CAPath, f.CertPath, f.KeyPath},
	} {
		_, err := files.Load()
		assert.ErrorContains(t, err, want)
	}
}

func TestGenerateOverwritesNothing(t *testing.T) {
	_, err := Generate(t.TempDir(), "a")
	assert.ErrorContains(t, err, "name a new directory")
}
