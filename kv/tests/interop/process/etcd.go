// etcd's own server, for schedulers without an embedded etcd.

package process

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
)

// StartEtcd builds etcd, in the version that the scheduler embeds, and runs it in dir with TLS. It returns the URL for clients without
// waiting until etcd serves, and a function that kills the process.
func StartEtcd(ctx context.Context, dir string, tls *Certificates) (url string, kill func(), err error) {
	program := filepath.Join(dir, "etcd")
	build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-o", program, "go.etcd.io/etcd/server/v3")
	if build.Dir, err = moduleRoot(ctx); err != nil {
		return "", nil, err
	}
	if output, err := build.CombinedOutput(); err != nil {
		return "", nil, fmt.Errorf("build etcd: %w\n%s", err, output)
	}
	clients, err := takeAddress()
	if err != nil {
		return "", nil, err
	}
	url = "https://" + clients.at
	etcd := exec.CommandContext(ctx, program, "--data-dir", filepath.Join(dir, "data"), "--listen-peer-urls", "http://"+anyPort,
		"--listen-client-urls", url, "--advertise-client-urls", url,
		"--client-cert-auth", "--trusted-ca-file", tls.CA, "--cert-file", tls.Cert, "--key-file", tls.Key)
	endWithParent(etcd)
	if err := etcd.Start(); err != nil {
		clients.release()
		return "", nil, err
	}
	return url, func() {
		_ = etcd.Process.Kill() // an error means that it has ended already
		_ = etcd.Wait()
		clients.release()
	}, nil
}
