// Tests of processes on an office network, with an HTTP proxy, browsers that may send them
// requests, and certificates that get renewed.

package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/engine/open"
	"tinykv/kv/security"
)

// The environment names a nonexistent proxy, so any connection that used it would fail.
func TestProxyIsNotUsedInsideTheCluster(t *testing.T) {
	t.Parallel()
	proxied := program
	proxied.Env = append(slices.Clone(program.Env), "HTTP_PROXY=http://127.0.0.1:1",
		"HTTPS_PROXY=http://127.0.0.1:1", "NO_PROXY=", "no_proxy=")
	// Go never uses a proxy for 127.0.0.1 or "localhost", but it does for the spelling "LocalHost".
	args := append(serveArgs(t.TempDir(), open.Default), "--advertise-host", "LocalHost")
	ready, err := run(t, proxied, args...).AwaitReady(step(t))
	require.NoError(t, err)
	for _, command := range [][]string{{"put", "a", "1"}, {"status"}} {
		shell := run(t, proxied, append([]string{"shell", "--scheduler", ready["scheduler"]}, command...)...)
		assert.Zero(t, awaitExit(t, shell), shell.Log())
	}
}

// The test sends the requests a browser would send for a third-party website. The website may call
// our address directly, or it may make its own name resolve to our address (DNS rebinding) so that
// the Host header matches its origin. Both must be refused.
func TestWebsitesCannotReachAStoreOrAScheduler(t *testing.T) {
	t.Parallel()
	args := append(serveArgs(t.TempDir(), open.Default), "--allowed-hosts", "kv.example")
	ready, err := run(t, program, args...).AwaitReady(step(t))
	require.NoError(t, err)
	for _, url := range []string{ready["status"] + "/config", ready["scheduler"] + "/pd/api/v1/config"} {
		refused := func(host, origin string) bool {
			req, err := http.NewRequestWithContext(step(t), http.MethodPost, "http://"+url, nil)
			require.NoError(t, err)
			req.Host = host
			req.Header["Origin"] = []string{"http://" + origin}
			res, err := http.DefaultClient.Do(req)
			require.NoError(t, err)
			defer res.Body.Close()
			return res.StatusCode == http.StatusForbidden
		}
		assert.True(t, refused("127.0.0.1", "evil.example"), "another origin at %s", url)
		assert.True(t, refused("evil.example", "evil.example"), "a name that was rebound to %s", url)
		assert.False(t, refused("kv.example", "kv.example"), "an allowed name at %s", url)
	}
}

// A running store's certificate files are deleted and later recreated. In between, the store must
// keep its old certificate and report the problem. Afterwards it must use the new files.
func TestCertificatesAreRenewedWithoutARestart(t *testing.T) {
	prerequisite.Long(t, "make race PKG=./kv/cmd/tinykv")
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "tls")
	files, err := security.Generate(dir, "127.0.0.1")
	require.NoError(t, err)
	flags := []string{"--ca-path", files.CAPath, "--cert-path", files.CertPath, "--key-path", files.KeyPath}
	args := append(serveArgs(t.TempDir(), open.Default), flags...)
	ready, err := run(t, program, args...).AwaitReady(step(t))
	require.NoError(t, err)

	tls, err := files.Load()
	require.NoError(t, err)
	get := func(url string) string {
		res, err := (&http.Client{Transport: tls.Transport()}).Get("https://" + url)
		require.NoError(t, err)
		defer res.Body.Close()
		text, err := io.ReadAll(res.Body)
		require.NoError(t, err)
		return string(text)
	}
	awaitHealth := func(want string) {
		for _, addr := range []string{ready["status"], ready["scheduler"]} {
			require.EventuallyWithT(t, func(c *assert.CollectT) { assert.Regexp(c, want, get(addr+"/healthz")) },
				stepTimeout, 100*time.Millisecond)
		}
	}
	assert.Contains(t, get(ready["status"]+"/metrics"), "tinykv_certificate_expiry_timestamp_seconds ")

	require.NoError(t, os.RemoveAll(dir))
	awaitHealth("is keeping its old certificate")
	awaitRemedy(t, tls, ready["scheduler"], "certificate", "renew the --cert-path and --ca-path files")

	// The new files use a different certificate authority, so the shell can connect only if the
	// store has loaded them.
	_, err = security.Generate(dir, "127.0.0.1")
	require.NoError(t, err)
	args = slices.Concat([]string{"shell", "--scheduler", ready["scheduler"]}, flags, []string{"put", "a", "1"})
	shell := run(t, program, args...)
	assert.Zero(t, awaitExit(t, shell), shell.Log())
	awaitHealth("^ok")
	awaitHealthy(t, tls, ready["scheduler"])
}
