// Package front holds the code that the Redis and MongoDB fronts share: their flags, cluster
// connection and listener.
//
// A front is a server with no data of its own. It translates another system's protocol into
// transactions.
package front

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"tinykv/kv/client"
)

const (
	// connectTimeout bounds the first request to the scheduler.
	connectTimeout = 5 * time.Second
	// writeTimeout bounds the wait for a client that isn't reading its replies.
	writeTimeout = time.Minute
	// stopTimeout bounds how long a front waits at shutdown for requests it has already read.
	stopTimeout = 5 * time.Second
)

// Server serves one protocol.
type Server interface {
	// ServeConn serves requests on one connection until it fails or is closed.
	ServeConn(ctx context.Context, conn net.Conn)
	// Sweep performs one step of the server's background work and reports whether more is due.
	Sweep(ctx context.Context) (more bool, err error)
	// Rebuild computes the derived data anew, such as indexes and counts. The stored data may have
	// any earlier layout, and other fronts of this release may be serving it.
	Rebuild(ctx context.Context) error
}

// Now returns the time of a transaction's snapshot, in Unix milliseconds. Unlike the fronts'
// clocks, it is the same for all of them.
func Now(txn *client.Txn) int64 {
	const logicalBits = 18 // the low bits of a timestamp hold a counter
	return int64(txn.StartTS() >> logicalBits)
}

// Main runs a front until it is interrupted. Each log line is prefixed with name, and port is the
// default port. try is a client command that Main suggests to the user, with %s in place of the
// port, such as "redis-cli -p %s". version is the version of the front's layout.
func Main(name, port, try string, version int, newServer func(*client.Client) Server) {
	ctx, stop := Start(name)
	defer stop()
	scheduler := flag.String("scheduler", cmp.Or(os.Getenv("TINYKV_SCHEDULER"), "127.0.0.1:2379"),
		"`address` of the cluster's scheduler; TINYKV_SCHEDULER sets the default")
	addr := flag.String("addr", "127.0.0.1:"+port, "`address` to listen on; there is no authentication")
	rebuild := flag.Bool("rebuild", false, "rebuild the indexes and counts before serving, as an upgrade does")
	flag.Parse()
	if flag.NArg() > 0 {
		log.Fatalf("unexpected argument %q: -help lists the flags", flag.Arg(0))
	}

	c, err := Connect(ctx, *scheduler)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	listener, err := listen(*addr)
	if err != nil {
		log.Fatalf("%v: choose another address with -addr (or ADDR= with make)", err)
	}

	s, stored := newServer(c), layout{c, name, version}
	if err := stored.upgrade(ctx, s, *rebuild); ctx.Err() != nil {
		return // the next start repeats an interrupted upgrade
	} else if err != nil {
		log.Fatal(err)
	}
	go stored.watch(ctx)

	_, actualPort, _ := net.SplitHostPort(listener.Addr().String())
	fmt.Printf("ready addr=%s scheduler=%s\n", listener.Addr(), *scheduler)
	fmt.Printf("There is no authentication: any program that can reach this address can read and change the data.\n")
	fmt.Printf("Try:  "+try+"\nctrl-C stops this front end. The data stays in the cluster.\n", actualPort)
	Serve(ctx, listener, s)
}

// listen listens on addr. It rejects an empty address, which would mean every interface.
func listen(addr string) (net.Listener, error) {
	if addr == "" {
		return nil, errors.New("the address to listen on is empty")
	}
	return net.Listen("tcp", addr)
}

// Start prefixes each log line with name, and returns a context that ends at ctrl-C, SIGTERM or one
// of the other signals. A write to a closed output fails instead of killing the process: if the
// output is piped to tee, ctrl-C kills tee first, and this program must still shut down cleanly.
func Start(name string, others ...os.Signal) (context.Context, context.CancelFunc) {
	log.SetFlags(0)
	log.SetPrefix(name + ": ")
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return signal.NotifyContext(context.Background(), append(others, os.Interrupt, syscall.SIGTERM)...)
}

// Connect returns a client for a cluster once its scheduler has responded. scheduler may list
// several addresses.
func Connect(ctx context.Context, scheduler string) (*client.Client, error) {
	addrs := strings.Fields(strings.NewReplacer(",", " ", ";", " ").Replace(scheduler))
	c, err := client.New(client.Options{Scheduler: addrs, Connections: 1})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	txn, err := c.Begin(ctx) // asks the scheduler for a timestamp
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf(
			"no cluster is responding at %s: run `make play` in another terminal, or specify a scheduler with "+
				"-scheduler or make's SCHEDULER= (%w)", scheduler, err)
	}
	txn.Rollback()
	return c, nil
}

// Serve accepts connections and calls s.Sweep in the background until ctx is done. It then closes
// the listener, responds to the requests it has already read, and closes all connections.
func Serve(ctx context.Context, listener net.Listener, s Server) {
	var running sync.WaitGroup
	defer running.Wait()
	context.AfterFunc(ctx, func() { listener.Close() })
	running.Go(func() { sweep(ctx, s) })
	for {
		conn, err := listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // such as too many open files
			log.Print(err)
			pause(ctx)
		default:
			running.Go(func() { serveConn(ctx, s, conn) })
		}
	}
}

// sweep runs the server's background work until ctx is done.
func sweep(ctx context.Context, s Server) {
	for ctx.Err() == nil {
		more, err := s.Sweep(ctx)
		if err != nil && ctx.Err() == nil {
			log.Printf("sweep failed, will retry: %v", err)
		}
		if !more || err != nil {
			pause(ctx)
		}
	}
}

// serveConn serves a connection until it ends or ctx is done, then closes it. Cancelling ctx only
// stops further reads, because a cancelled commit would leave its client without an outcome.
// Requests already read have up to stopTimeout to finish.
func serveConn(ctx context.Context, s Server, conn net.Conn) {
	defer conn.Close()
	serving, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		_ = conn.SetReadDeadline(time.Now()) // fails only if conn is closed
		select {
		case <-serving.Done():
		case <-time.After(stopTimeout):
			cancel()
			conn.Close()
		}
	})
	defer stop()
	s.ServeConn(serving, timedConn{conn})
}

// pause waits for one second or until ctx is done.
func pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(time.Second):
	}
}

// timedConn sets a deadline on each write.
type timedConn struct{ net.Conn }

func (c timedConn) Write(b []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}
