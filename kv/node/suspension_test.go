// Suspending a command at each of its requests. Unlike a killed command, one that is suspended
// (Ctrl-Z, a sleeping laptop) continues later from what it knew before, and by then the user may
// have run it again.
//
//	atEachRequest(t, func(t *testing.T, p *pause) {
//		inVirtualTime(t, 1, func(c *virtualCluster) {
//			...
//			first := p.connect(c)
//			err := p.run(func() error { return command(first) }, func() {
//				// The command is suspended. Run it again, let time pass, write something.
//			})
//			// Check the data, the cluster and err.
//		})
//	})

package node

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"tinykv/internal/prerequisite"
	"tinykv/kv/client"
)

const (
	// maxRequests bounds the number of requests that a command may send.
	maxRequests = 300
	// requestTime is how long a command takes to send a request. A command that polls would
	// otherwise send the same request hundreds of times.
	requestTime = 200 * time.Millisecond
)

// pause suspends a command at one of its requests. From then on, none of the command's goroutines
// sends a request or receives a response until the command is woken.
type pause struct {
	request  int  // the number of the request, from 1
	answered bool // suspend after the response has arrived, rather than before the request is sent
	// diesOnWaking makes every request after the chosen one fail, as if the command were killed.
	diesOnWaking bool

	suspended chan struct{} // closed when the command reaches that point
	woken     chan struct{} // closed when it may continue

	mu     sync.Mutex // guards the fields below
	count  int        // the number of requests so far
	method string     // the method of the chosen request, such as "RawPut"; "" until it is reached
}

// atEachRequest runs a test for each point at which a command can be suspended: before and after
// its first request, its second, and so on. It stops when the command finishes without reaching the
// point. Unless the long tests were requested, it tries only a few points.
func atEachRequest(t *testing.T, test func(t *testing.T, p *pause)) {
	step := prerequisite.Size(11, 1)
	for request := 1; request <= maxRequests; request += step {
		for _, side := range []string{"before", "after"} {
			finished := false // stays false if -run excludes the point
			t.Run(fmt.Sprint(side, request), func(t *testing.T) {
				p := &pause{request: request, answered: side == "after"}
				defer func() { finished = p.method == "" }()
				require.Less(t, request, maxRequests, "the command sends too many requests")
				test(t, p)
			})
			if finished {
				return
			}
		}
	}
}

// run runs a command and returns its error. When the command is suspended, run calls meanwhile and
// then wakes it. A command that doesn't reach the point counts as suspended just before it exits.
func (p *pause) run(t *testing.T, command func() error, meanwhile func()) error {
	var err error
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		err = command()
	}()
	select {
	case <-p.suspended:
	case <-exited:
	}
	func() {
		defer close(p.woken) // even if meanwhile ends the test
		meanwhile()
	}()
	<-exited
	t.Logf("suspended at %q, the command returned: %v", p.method, err)
	return err
}

// connect returns a client and an HTTP transport for the command to be suspended.
func (p *pause) connect(c *virtualCluster) (*client.Client, http.RoundTripper) {
	p.suspended = make(chan struct{})
	p.woken = make(chan struct{})
	kv, _ := c.connect("10.0.3.2", client.Options{Unary: true, DialOptions: p.dialOptions()})
	_, network := c.connectAdministrator()
	return kv, roundTripper(func(req *http.Request) (*http.Response, error) {
		ctx, answered := p.send(req.Context(), req.Method+" "+path.Base(req.URL.Path))
		defer answered()
		return network.RoundTrip(req.WithContext(ctx))
	})
}

// dialOptions returns the options that pass a gRPC connection's requests through send.
func (p *pause) dialOptions() []grpc.DialOption {
	unary := func(
		ctx context.Context, method string, req, res any, conn *grpc.ClientConn, send grpc.UnaryInvoker,
		opts ...grpc.CallOption,
	) error {
		ctx, answered := p.send(ctx, path.Base(method))
		defer answered()
		return send(ctx, method, req, res, conn, opts...)
	}
	stream := func(
		ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer,
		opts ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		s, err := open(ctx, desc, conn, method, opts...)
		sent := make(chan func(), maxRequests)
		return &pausedStream{ClientStream: s, p: p, method: path.Base(method), sent: sent}, err
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)}
}

// send blocks until the command may send a request. It returns the context to send it with, and a
// function that blocks until the command may have the response.
//
// The chosen request has no deadline, because a sleeping machine's timers stand still.
func (p *pause) send(ctx context.Context, method string) (_ context.Context, answered func()) {
	if method == "GetMembers" { // the client also sends this on a timer
		p.wait(false)
		return ctx, func() { p.wait(false) }
	}
	time.Sleep(requestTime)
	p.mu.Lock()
	p.count++
	chosen := p.count == p.request
	if chosen {
		p.method = method
		ctx = context.WithoutCancel(ctx)
	}
	if p.diesOnWaking && p.count > p.request {
		var kill context.CancelFunc
		ctx, kill = context.WithCancel(ctx)
		kill()
	}
	p.mu.Unlock()
	p.wait(chosen && !p.answered)
	return ctx, func() { p.wait(chosen && p.answered) }
}

// wait blocks while the command is suspended. If suspend is true, it first suspends the command.
func (p *pause) wait(suspend bool) {
	if suspend {
		close(p.suspended)
	}
	select {
	case <-p.suspended:
		<-p.woken
	default:
	}
}

// pausedStream is a stream on which each message is a request, such as the one for timestamps.
type pausedStream struct {
	grpc.ClientStream
	p      *pause
	method string
	sent   chan func() // for each request without a response, the function that send returned
}

func (s *pausedStream) SendMsg(m any) error {
	_, answered := s.p.send(s.Context(), s.method)
	s.sent <- answered
	return s.ClientStream.SendMsg(m)
}

func (s *pausedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	select {
	case answered := <-s.sent:
		answered()
	default: // a store also sends messages that answer no request
		s.p.wait(false)
	}
	return err
}
