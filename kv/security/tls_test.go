package security

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"tinykv/internal/sys/dial"
	"tinykv/internal/sys/virtualtime"
)

// generate returns a TLS with a certificate for host. Each call creates a new CA, so the results of
// two calls don't trust each other.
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
	s.Listener = server.Listener(s.Listener)
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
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
	for name, certificates := range map[string][]tls.Certificate{
		"none":       nil,
		"another CA": generate(t, "127.0.0.1").Config().Certificates,
	} {
		config := ours.Config()
		config.Certificates = certificates
		assert.Error(t, call(ours, &http.Transport{TLSClientConfig: config}), name)
	}
}

func TestClientRefusesAServerOfAnotherCA(t *testing.T) {
	server := generate(t, "127.0.0.1")
	client := generate(t, "127.0.0.1")
	assert.ErrorContains(t, call(server, client.Transport()), "unknown authority")
}

func TestCertificateIsValidOnlyForItsHosts(t *testing.T) {
	ours := generate(t, "store1.example")
	assert.NoError(t, ours.CheckHost("store1.example"))
	assert.ErrorContains(t, ours.CheckHost("127.0.0.1"), "that names 127.0.0.1")
	assert.ErrorContains(t, call(ours, ours.Transport()), "certificate for 127.0.0.1")
}

func TestLoadSaysWhichFileIsWrong(t *testing.T) {
	f := generate(t, "a").Files()
	other := generate(t, "a").Files()
	for want, files := range map[string]Files{
		"set all three":                     {CAPath: f.CAPath, CertPath: "", KeyPath: f.KeyPath},
		"correct --ca-path":                 {CAPath: f.CAPath + ".missing", CertPath: f.CertPath, KeyPath: f.KeyPath},
		"contains no certificate":           {CAPath: f.KeyPath, CertPath: f.CertPath, KeyPath: f.KeyPath},
		"correct --cert-path or --key-path": {CAPath: f.CAPath, CertPath: f.CertPath, KeyPath: other.KeyPath},
		"servers would refuse":              {CAPath: other.CAPath, CertPath: f.CertPath, KeyPath: f.KeyPath},
	} {
		_, err := files.Load()
		assert.ErrorContains(t, err, want)
	}
}

// All generated CAs have the same name. When a file holds two of them, as it does during a renewal,
// OpenSSL tries only the first, unless the certificate identifies its CA's key.
func TestGeneratedCertificateIdentifiesTheKeyOfItsCA(t *testing.T) {
	chain, err := generate(t, "a").last.Load().verify(x509.ExtKeyUsageServerAuth, "a")
	require.NoError(t, err)
	require.NotEmpty(t, chain[0].AuthorityKeyId)
	assert.Equal(t, chain[1].SubjectKeyId, chain[0].AuthorityKeyId)
}

func TestGenerateOverwritesNothing(t *testing.T) {
	_, err := Generate(t.TempDir(), "a")
	assert.ErrorContains(t, err, "specify a new directory")
}

// replace overwrites the three files in "to" with those in "from".
func replace(t *testing.T, to, from Files) {
	t.Helper()
	for target, source := range map[string]string{
		to.CAPath:   from.CAPath,
		to.CertPath: from.CertPath,
		to.KeyPath:  from.KeyPath,
	} {
		text, err := os.ReadFile(source)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(target, text, 0o600))
	}
}

// A server and a client start with different CAs and can't connect. Then both are given the same
// new files. Without a restart, the client must be able to use its old dial options to connect to
// the running gRPC server.
func TestNewConnectionsUseRenewedFiles(t *testing.T) {
	server := generate(t, "127.0.0.1")
	client := generate(t, "127.0.0.1")
	renewed := generate(t, "127.0.0.1").Files()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	g := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(g, health.NewServer())
	go func() { _ = g.Serve(server.Listener(lis)) }()
	defer g.Stop()
	options := client.DialOptions()
	callGRPC := func() error {
		conn, err := dial.GRPC(lis.Addr().String(), options...)
		require.NoError(t, err)
		defer conn.Close()
		_, err = grpc_health_v1.NewHealthClient(conn).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{})
		return err
	}
	require.Error(t, callGRPC(), "the two have different CAs")

	replace(t, server.Files(), renewed)
	replace(t, client.Files(), renewed)
	assert.NoError(t, callGRPC())
	assert.NoError(t, call(server, client.Transport()))
}

// assertNoProblem asserts that Check reports no problem.
func assertNoProblem(t *testing.T, ours *TLS) {
	t.Helper()
	what, remedy, critical := ours.Check()
	assert.Empty(t, what)
	assert.Empty(t, remedy)
	assert.False(t, critical)
}

func TestRenewedFilesThatCannotBeUsedAreReportedAndIgnored(t *testing.T) {
	for want, damage := range map[string]func(f Files){
		"correct --cert-path or --key-path": func(f Files) {
			mismatched := f
			mismatched.CertPath = generate(t, "a").Files().CertPath
			replace(t, f, mismatched)
		},
		"correct --ca-path":    func(f Files) { require.NoError(t, os.Remove(f.CAPath)) },
		"that names 127.0.0.1": func(f Files) { replace(t, f, generate(t, "another.example").Files()) },
	} {
		ours := generate(t, "127.0.0.1")
		require.NoError(t, ours.CheckHost("127.0.0.1"))
		damage(ours.Files())
		what, _, _ := ours.Check()
		assert.Contains(t, what, want)
		assert.NoError(t, call(ours, ours.Transport()), want)
	}
}

func TestCertificateWarnsBeforeItExpires(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		ours := generate(t, "a")
		expiry := func() time.Time {
			registry := prometheus.NewRegistry()
			registry.MustRegister(ours.Metrics()...)
			families, err := registry.Gather()
			require.NoError(t, err)
			seconds := families[0].GetMetric()[0].GetGauge().GetValue() // the only metric
			return time.Unix(int64(seconds), 0)
		}
		end := expiry()
		assert.WithinDuration(t, time.Now().AddDate(1, 0, 0), end, day)
		time.Sleep(time.Until(end) - 31*day) // a day before warningTime begins
		assertNoProblem(t, ours)

		time.Sleep(2 * day) // 29 days before expiry
		what, remedy, critical := ours.Check()
		assert.Contains(t, what, "expires on")
		assert.Contains(t, remedy, "renew")
		assert.False(t, critical)

		time.Sleep(30 * day) // a day after expiry
		what, _, critical = ours.Check()
		assert.Contains(t, what, "has expired")
		assert.True(t, critical)

		replace(t, ours.Files(), generate(t, "a").Files())
		assertNoProblem(t, ours)
		assert.Greater(t, expiry(), end)
	})
}
