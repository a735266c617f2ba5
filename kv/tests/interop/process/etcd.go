// etcd's own server, for schedulers without an embedded etcd.

package process

import (
	"context"
	"path/filepath"

	"tinykv/kv/tests/interop/_launcher"
)

// StartEtcd builds etcd, in the version that the scheduler embeds, and runs it in dir with TLS. It returns the URL for clients without
// waiting until etcd serves, and a function that kills the process.
func StartEtcd(ctx context.Context, dir string, tls *Certificates) (url string, kill func(), err error) {
	program, data := filepath.Join(dir, "etcd"), filepath.Join(dir, "data")
	root, err := moduleRoot(ctx)
	if err != nil {
		return "", nil, err
	}
	if err := launcher.Build(ctx, root, program, "go.etcd.io/etcd/server/v3"); err != nil {
		return "", nil, err
	}
	clients, err := launcher.Reserve()
	if err != nil {
		return "", nil, err
	}
	url = "https://" + clients.String()
	etcd, err := spawn(ctx, "etcd", data, program, "--data-dir", data, "--listen-peer-urls", "http://"+anyPort,
		"--listen-client-urls", url, "--advertise-client-urls", url,
		"--client-cert-auth", "--trusted-ca-file", tls.CA, "--cert-file", tls.Cert, "--key-file", tls.Key)
	if err != nil {
		clients.Release()
		return "", nil, err
	}
	return url, func() { etcd.Kill(); clients.Release() }, nil
}
