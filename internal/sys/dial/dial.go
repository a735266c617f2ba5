// The options common to all connections.

package dial

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// GRPC prepares a connection to addr (host:port). The first RPC establishes the connection. It
// doesn't use TLS unless the options include credentials. Because of the "passthrough" scheme, each
// connection attempt resolves the host again.
func GRPC(addr string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	common := []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy()}
	return grpc.NewClient("passthrough:///"+addr, append(common, options...)...)
}
