// Package security provides mutual TLS for all of a process's connections: gRPC and HTTP, incoming
// and outgoing.
//
//	--ca-path ───┐                  ┌─► Listener      stores, schedulers, status pages
//	--cert-path ─┼─► Files.Load ─► TLS ─► DialOptions   gRPC clients
//	--key-path ──┘                  └─► Transport     HTTP clients
//
// A nil *TLS means plaintext connections, so callers use the same code with and without TLS.
//
// # Invariants
//
//  1. A listener passes on a client's data only if the client has a certificate signed by the
//     certificate authority (CA).
//  2. A client sends a request only if the server has such a certificate for the host the client
//     dialed.
//  3. Each new connection uses the current contents of the files, as in etcd. If the files are
//     unusable, it uses their last good contents.
//
// All certificates issued by the CA have the same privileges. There is no certificate revocation
// list.
//
// # Example
//
//	tls, err := security.Files{CAPath: "ca.pem", CertPath: "cert.pem", KeyPath: "key.pem"}.Load()
//	c, err := client.New(client.Options{Scheduler: addrs, DialOptions: tls.DialOptions()})
package security
