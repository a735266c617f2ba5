// Raw scans with times to live, for backups. TiKV's protocol has only RawGetKeyTTL, which takes a
// request for each key. So a unary RawScan may have the header "tinykv-scan-ttl". Then commit_ts of
// each pair holds its remaining seconds, or 0.

package server

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"tinykv/kv/engine"
	"tinykv/kv/raw"
	"tinykv/proto/kvrpcpb"
)

// withTTLs returns the handler of a unary request: next, unless the request is such a scan.
func (s *Server) withTTLs(ctx context.Context, req any, next grpc.UnaryHandler) grpc.UnaryHandler {
	scan, ok := req.(*kvrpcpb.RawScanRequest)
	if !ok || len(metadata.ValueFromIncomingContext(ctx, "tinykv-scan-ttl")) == 0 {
		return next
	}
	return func(ctx context.Context, _ any) (any, error) {
		resp, now := &kvrpcpb.RawScanResponse{}, s.now()
		return resp, s.read(ctx, scan.GetContext(), scan.GetCf(), func(snap engine.Snapshot, cf engine.CF) error {
			pairs, err := raw.Scan(snap, cf, raw.ScanOptions{
				Start:   scan.GetStartKey(),
				End:     scan.GetEndKey(),
				Limit:   scan.GetLimit(),
				KeyOnly: scan.GetKeyOnly(),
				Reverse: scan.GetReverse(),
			}, now)
			for i := 0; i < len(pairs) && err == nil; i++ {
				pair := &kvrpcpb.KvPair{Key: pairs[i].Key, Value: pairs[i].Value}
				pair.CommitTs, _, err = raw.TTL(snap, cf, pair.Key, now)
				resp.Kvs = append(resp.Kvs, pair)
			}
			return err
		})
	}
}
