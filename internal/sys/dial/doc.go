// Package dial creates the gRPC connections between a cluster's processes and from its clients.
//
// These connections never use a proxy. HTTPS_PROXY is meant for the internet, but gRPC applies it
// to every address other than localhost. A store would then wait forever for a scheduler that the
// proxy can't reach.
//
// Example:
//
//	conn, err := dial.GRPC("store1:20160", tls.DialOptions()...)
package dial
