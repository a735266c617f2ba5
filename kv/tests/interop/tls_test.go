// Clusters with TLS. TiKV's transactional client keeps its certificates in a global variable, so
// these tests don't run in parallel.

package interop_test

import (
	"crypto/tls"
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tikv/client-go/v2/config"
	"github.com/tikv/client-go/v2/rawkv"

	launcher "tinykv/kv/tests/interop/_launcher"
)

func newCertificates(t *testing.T) *launcher.Certificates {
	t.Helper()
	c, err := launcher.NewCertificates(t.Context(), program, filepath.Join(t.TempDir(), "tls"))
	require.NoError(t, err)
	return c
}

// useTLS returns new certificates, which transactional clients use until the test ends.
func useTLS(t *testing.T) *launcher.Certificates {
	t.Helper()
	c := newCertificates(t)
	t.Cleanup(config.UpdateGlobal(func(global *config.Config) {
		global.Security = config.NewSecurity(c.CA, c.Cert, c.Key, nil)
	}))
	return c
}

func TestClientsAndStoresFollowTheSchedulersLeaderWithTLS(t *testing.T) {
	killSchedulerLeaders(t, launcher.ClusterConfig{Schedulers: 3, TLS: useTLS(t)})
}

func TestRawClientUsesAStandaloneStoreWithTLS(t *testing.T) {
	c := newCertificates(t)
	server := startClusterWith(t, launcher.ClusterConfig{Standalone: true, TLS: c})
	client, err := rawkv.NewClient(t.Context(), []string{server.SchedulerAddr()},
		config.NewSecurity(c.CA, c.Cert, c.Key, nil))
	require.NoError(t, err)
	defer client.Close()
	assert.NoError(t, client.Put(t.Context(), []byte("k"), []byte("v")))
}

func TestClusterWithTLS(t *testing.T) {
	ours := useTLS(t)
	cluster := startClusterWith(t, launcher.ClusterConfig{Schedulers: 3, TLS: ours})

	t.Run("stores_reach_the_deadlock_detector", func(t *testing.T) { testDeadlockOverTwoStores(t, cluster) })

	t.Run("shell_writes_splits_and_transfers", func(t *testing.T) {
		// "transfer 1 2" makes store 2 the leader of region 1.
		for _, command := range [][]any{{"put", "k", "v"}, {"split", "m"}, {"transfer", 1, 2}, {"transfer", 1, 3}} {
			check(t, cluster.Shell(t.Context(), command...))
		}
	})

	t.Run("every_port_refuses_clients_without_a_certificate_of_the_CA", func(t *testing.T) {
		for want, certificates := range map[string][]tls.Certificate{
			"certificate required": nil, "unknown certificate authority": newCertificates(t).Config().Certificates,
		} {
			client := ours.Config()
			client.ServerName = "127.0.0.1"
			client.Certificates = certificates
			for _, address := range cluster.Listeners() {
				_, err := io.ReadAll(tls.Client(dial(t, address), client))
				assert.ErrorContains(t, err, want, address)
			}
		}
	})

	t.Run("every_port_refuses_plain_requests", func(t *testing.T) {
		// An HTTP/1 request and the HTTP/2 preface.
		for _, request := range []string{"GET /metrics HTTP/1.0\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"} {
			for _, address := range cluster.Listeners() {
				conn := dial(t, address)
				_, err := io.WriteString(conn, request)
				check(t, err)
				response, _ := io.ReadAll(conn) // the server may reset the connection
				// The server sends either nothing or Go's message that it is an HTTPS server.
				assert.Regexp(t, `^$|to an HTTPS server`, string(response), address)
			}
		}
	})
}

func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	conn, err := net.DialTimeout("tcp", address, prompt)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(prompt)))
	return conn
}
