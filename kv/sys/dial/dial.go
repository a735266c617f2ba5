// The options that all connections have in common.

package dial

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// GRPC prepares a connection to addr, which is host:port; the first call connects it. The
// connection is plain unless the options have credentials. Each attempt to connect resolves the
// host again.
func GRPC(addr string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	common := []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy()}
	return grpc.NewClient("passthrough:///"+addr, append(common, options...)...)
}
