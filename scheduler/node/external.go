// An etcd cluster outside this process.
//
//	/tinykv/scheduler/member/HOST:PORT   a scheduler, as server.MemberInfo in JSON; it deletes the key when it stops

package node

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"tinykv/kv/sys/clock"
	"tinykv/scheduler/server"
)

const (
	memberPrefix = "/tinykv/scheduler/member/"

	// A member of etcd that is silent for pingInterval gets a ping, and no more requests if it doesn't respond within pingTimeout.
	pingInterval, pingTimeout = 10 * time.Second, 3 * time.Second
	// registerInterval is the time for one attempt to register.
	registerInterval = 5 * time.Second
)

// reconnect finds a member of etcd within a second of its restart. By default gRPC waits up to two minutes.
var reconnect = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
	MinConnectTimeout: pingTimeout,
}

// openExternal waits until etcd serves, and registers this scheduler. The gRPC server forwards etcd's calls.
func (n *Node) openExternal(ctx context.Context, cfg *Config, options ...grpc.ServerOption) (_ *member, _ *grpc.Server, err error) {
	n.client, err = clientv3.New(clientv3.Config{
		Endpoints: cfg.EtcdEndpoints, TLS: cfg.TLS.Config(), Logger: zap.NewNop(), MaxCallSendMsgSize: maxRequestBytes,
		DialKeepAliveTime: pingInterval, DialKeepAliveTimeout: pingTimeout,
		DialOptions: append(cfg.TLS.DialOptions(), grpc.WithConnectParams(reconnect), grpc.WithNoProxy()),
	})
	if err != nil {
		return nil, nil, fmt.Errorf("%w: correct --etcd-endpoints", err)
	}
	// No lock keeps two processes from having the same flags. So each process draws a new id, and can't replace the leader key of
	// another process.
	advertised := cfg.AdvertiseClientURLs[0]
	self := server.MemberInfo{ID: rand.Uint64(), Name: cfg.Name, ClientURLs: []string{advertised.String()}}
	if err := n.register(ctx, cfg, memberPrefix+advertised.Host, self); err != nil {
		return nil, nil, err
	}
	m := &member{client: n.client, name: memberID(self.ID), ttlSeconds: leaseSeconds, now: clock.Now}
	m.list = m.registered
	g := grpc.NewServer(append(options, grpc.UnknownServiceHandler(n.forwardToEtcd))...)
	grpc_health_v1.RegisterHealthServer(g, health.NewServer())
	return m, g, nil
}

// register writes the key of this scheduler. It tries until ctx ends.
func (n *Node) register(ctx context.Context, cfg *Config, key string, self server.MemberInfo) error {
	value, err := json.Marshal(self)
	if err != nil {
		return err
	}
	for {
		attempt, cancel := context.WithTimeout(ctx, registerInterval)
		if _, err = n.client.Put(attempt, key, string(value)); err == nil {
			cancel()
			n.registration = key
			return nil
		}
		<-attempt.Done()
		cancel()
		err = fmt.Errorf("etcd at %s does not serve (%w): start a majority of its members, or correct --etcd-endpoints or the certificates",
			strings.Join(cfg.EtcdEndpoints, ","), err)
		if ctx.Err() != nil {
			return err
		}
		cfg.Logger.Warn("waiting for etcd", "err", err)
	}
}

// unregister deletes the key. If that fails, the scheduler stays in the list, as it does after a crash.
func (n *Node) unregister(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, resignLimit)
	defer cancel()
	_, _ = n.client.Delete(ctx, n.registration)
}

// registered returns the schedulers that have a key.
func (m *member) registered(ctx context.Context) ([]server.MemberInfo, error) {
	res, err := m.get(ctx, memberPrefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	all := make([]server.MemberInfo, len(res.Kvs))
	for i, kv := range res.Kvs {
		if err := json.Unmarshal(kv.Value, &all[i]); err != nil {
			return nil, fmt.Errorf("the key %s in etcd can't be decoded (%w): delete it", kv.Key, err)
		}
	}
	return all, nil
}

// forwardToEtcd passes a call of any kind to etcd, because TiKV's clients expect etcd at the scheduler's address.
func (n *Node) forwardToEtcd(_ any, client grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(client)
	if !strings.HasPrefix(method, "/etcdserverpb.") {
		return status.Errorf(codes.Unimplemented, "unknown method %s", method)
	}
	headers, _ := metadata.FromIncomingContext(client.Context())
	etcd, err := n.client.ActiveConnection().NewStream(metadata.NewOutgoingContext(client.Context(), headers),
		&grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return err
	}
	go func() { // ends with the call
		_ = copyMessages(etcd.SendMsg, client.RecvMsg) // an error also ends the other direction
		_ = etcd.CloseSend()
	}()
	return copyMessages(client.SendMsg, etcd.RecvMsg)
}

// copyMessages sends what it receives, until the end of the stream.
func copyMessages(send, receive func(any) error) error {
	for {
		message := &emptypb.Empty{} // keeps all fields, as unknown ones
		err := receive(message)
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = send(message)
		}
		if err != nil {
			return err
		}
	}
}
