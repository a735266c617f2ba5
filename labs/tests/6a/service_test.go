// The service, running on three real processes that are copies of the test binary.

package stage6a_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"

	"tinykv/internal/explain"
	"tinykv/internal/sys/launcher"
	"tinykv/labs/textbook/service"
)

// serverEnv is the environment variable that turns a copy of this program into a server.
const serverEnv = "TINYKV_6A_SERVER"

// init runs the server if this process is a copy started by processes.start. The arguments are the
// server's id, its directory, and the addresses of all servers. This can't go in TestMain because
// the grader has its own TestMain.
func init() {
	if os.Getenv(serverEnv) == "" {
		return
	}
	// Exit when the test process exits, which closes the pipe on descriptor 3.
	// launcher.ExitWithParent does the same with standard input.
	go func() {
		_, _ = io.Copy(io.Discard, os.NewFile(3, "the test"))
		os.Exit(1)
	}()
	id, _ := strconv.Atoi(os.Args[1])
	dir, addrs := os.Args[2], os.Args[3:]
	log.Fatal(service.Serve(id, addrs, dir))
}

// access is a get or a put on the only key. For a get, value is the result.
type access struct {
	put   bool
	value string
}

// register is the specification for the linearizability checker. The state is the key's value. A
// put is always allowed, and a get must return the state.
var register = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, _ any) (bool, any) {
		a := input.(access)
		return a.put || a.value == state, a.value
	},
}

// processes holds the three servers and the history of operations that clients have run on them.
type processes struct {
	explain.History
	t       *testing.T
	dir     string
	client  service.Client
	servers [3]*launcher.Process

	clock      atomic.Int64 // a logical clock that orders calls and returns
	mu         sync.Mutex   // guards operations
	operations []porcupine.Operation
}

// start starts or restarts the servers with the given ids.
func (p *processes) start(ids ...int) {
	self, err := os.Executable()
	require.NoError(p.t, err)
	// The grader's part of the program reads standard input until EOF, so move the launcher's pipe
	// to descriptor 3.
	program := launcher.Program{
		Command: []string{"/bin/sh", "-c", `exec "$0" "$@" 3<&0 </dev/null`, self},
		Env:     []string{serverEnv + "=1"},
	}
	for _, id := range ids {
		p.Logf("server %d starts", id)
		args := append([]string{strconv.Itoa(id), p.dir}, p.client...)
		server, err := launcher.Start(program, filepath.Join(p.dir, fmt.Sprint("log", id)), args...)
		require.NoError(p.t, err)
		p.t.Cleanup(server.Kill)
		p.servers[id-1] = server
	}
}

func (p *processes) kill(ids ...int) {
	for _, id := range ids {
		p.Logf("kill -9 server %d", id)
		server := p.servers[id-1]
		p.Check(server.Running(), "it was still running", "%s", server.LastLine())
		server.Kill()
	}
}

// work runs three clients, each performing eight operations on the key, alternating gets and puts.
// Each client starts with a get because a put would hide the loss of the previous put.
func (p *processes) work() {
	p.Logf("three clients get and put one key")
	ctx, cancel := context.WithTimeout(p.t.Context(), 45*time.Second)
	defer cancel()
	var clients sync.WaitGroup
	for range 3 {
		clients.Go(func() {
			for i := 0; i < 8 && ctx.Err() == nil; i++ {
				put := i%2 == 1
				p.access(ctx, put)
			}
		})
	}
	clients.Wait()
	if ctx.Err() != nil {
		var got []string
		for i, server := range p.servers {
			got = append(got, fmt.Sprintf("server %d: %s %s",
				i+1, p.client.Status(p.t.Context(), i+1), server.LastLine()))
		}
		p.Check(false, "the service responds", "%s", strings.Join(got, "\n"))
	}
}

// access runs one put or get and records it for the checker. A put writes the clock's value at the
// time of the call, so each value is unique.
func (p *processes) access(ctx context.Context, put bool) {
	call := p.clock.Add(1)
	value := fmt.Sprint(call)
	var err error
	if put {
		err = p.client.Put(ctx, "k", value)
	} else {
		value, err = p.client.Get(ctx, "k")
	}
	operation := porcupine.Operation{Input: access{put, value}, Call: call, Return: p.clock.Add(1)}
	if err != nil {
		operation.Return = math.MaxInt64 // it may take effect at any later time
	}
	if put || err == nil { // a failed get tells us nothing
		p.mu.Lock()
		p.operations = append(p.operations, operation)
		p.mu.Unlock()
	}
}

// leader returns the leader, or any server during an election.
func (p *processes) leader() int {
	for id := 1; id < 3; id++ {
		if strings.Contains(p.client.Status(p.t.Context(), id), "leader=true") {
			return id
		}
	}
	return 3
}

func TestServiceOnThreeProcesses(t *testing.T) {
	run(t, 1, func(t *explain.Case) { // a simulation explains a simple bug more clearly
		c := newCluster(t, 3)
		c.agree(c.hosts)
	})

	p := &processes{History: explain.History{T: t, Rule: linearizable}, t: t, dir: t.TempDir()}
	for range p.servers {
		addr, err := launcher.Reserve()
		require.NoError(t, err)
		t.Cleanup(addr.Release)
		p.client = append(p.client, addr.String())
	}
	p.start(1, 2, 3)
	p.work()

	// Kill the leader.
	first := p.leader()
	p.kill(first)
	p.work()

	// Restart it and kill the next server.
	p.start(first)
	second := first%3 + 1
	p.kill(second) // now the restarted server must catch up from a snapshot
	p.work()

	// Kill the two running servers and restart all three.
	third := second%3 + 1
	p.kill(first, third)
	p.start(1, 2, 3)
	p.work()

	var history []string
	for _, o := range p.operations {
		history = append(history, fmt.Sprintf("%+v@%d", o.Input, o.Call))
	}
	p.Check(porcupine.CheckOperations(register, p.operations), "each get returns the latest put's value", "%s",
		strings.Join(history, " "))
}
