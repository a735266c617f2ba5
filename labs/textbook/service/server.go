// The server: a host for a node, built from a ticker, HTTP and a file.

package service

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/internal/sys/atomicfile"
	"tinykv/internal/sys/listener"
	"tinykv/labs/textbook/raft"
)

const (
	tick           = 30 * time.Millisecond // longer than a message plus a sync
	requestTimeout = 2 * time.Second
	snapshotEvery  = 20 // in commands; low, so that even a short session takes snapshots
)

// server implements raft.Host.
type server struct {
	file     string        // holds the node's durable state
	outboxes []chan []byte // outboxes[id-1] holds messages waiting to be sent to server id

	mu       sync.Mutex // guards the node and the state changed by its calls to the host
	node     raft.Node
	pairs    map[string]string
	commands int                    // the number of commands applied since the last snapshot
	waiting  map[string]chan string // by command.ID: where Apply sends the result for a waiting request
}

// command is a log entry.
type command struct {
	ID         string // identifies the request waiting for this command
	Put        bool   // false for a get
	Key, Value string
}

// Serve runs server id in a group; addrs lists servers 1, 2, and so on. It keeps its state in a
// file in dir. It returns only on error, and the process must then exit.
func Serve(id int, addrs []string, dir string) error {
	if id < 1 || id > len(addrs) {
		return fmt.Errorf("there is no server %d: use 1 to %d", id, len(addrs))
	}

	// Listen first, so that a second server with this id fails before it touches the file.
	lis, err := net.Listen("tcp", addrs[id-1])
	if err != nil {
		return err
	}
	if err := atomicfile.MakeDir(vfs.Default, dir, 0o755); err != nil {
		return err
	}
	s := &server{
		file:    filepath.Join(dir, fmt.Sprint("node", id)),
		pairs:   map[string]string{},
		waiting: map[string]chan string{},
	}
	saved, err := os.ReadFile(s.file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	// Start one sender per server, then the node, then its clock.
	for _, addr := range addrs {
		outbox := make(chan []byte, 64)
		s.outboxes = append(s.outboxes, outbox)
		go transmit(outbox, fmt.Sprintf("http://%s/raft?from=%d", addr, id))
	}
	random := mathrand.New(mathrand.NewPCG(mathrand.Uint64(), 0))
	s.node = raft.New(raft.Config{ID: id, Size: len(addrs), Saved: saved, Rand: random, Host: s})
	go func() {
		for range time.Tick(tick) {
			s.call(s.node.Tick)
		}
	}()

	host, _, _ := net.SplitHostPort(addrs[id-1]) // already validated by Listen
	mux := http.NewServeMux()
	mux.HandleFunc("POST /raft", s.step)
	mux.HandleFunc("GET /kv", s.execute)
	mux.HandleFunc("PUT /kv", s.execute)
	mux.HandleFunc("GET /status", s.status)
	return listener.NewHTTPServer(mux, nil, host).Serve(lis)
}

// call runs a node method under s.mu and then takes a snapshot if one is due. The method runs in
// its own goroutine so that a panic crashes the process. In a handler's goroutine, net/http would
// recover from the panic, and the server would keep running with a corrupt node.
func (s *server) call(method func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	done := make(chan struct{})
	go func() {
		method()
		if s.commands >= snapshotEvery {
			snapshot, _ := json.Marshal(s.pairs) // can't fail for strings
			s.commands = 0
			s.node.Compact(string(snapshot))
		}
		close(done)
	}()
	<-done
}

// step handles POST /raft: it passes a message from another server to the node.
func (s *server) step(w http.ResponseWriter, r *http.Request) {
	from, _ := strconv.Atoi(r.URL.Query().Get("from"))
	message, err := io.ReadAll(r.Body)
	if err != nil || from < 1 || from > len(s.outboxes) {
		http.Error(w, "not a message from this group", http.StatusBadRequest)
		return
	}
	s.call(func() { s.node.Step(from, message) })
}

// execute handles GET /kv and PUT /kv. It proposes the request as a command and responds once Apply
// has executed it.
func (s *server) execute(w http.ResponseWriter, r *http.Request) {
	value, err := io.ReadAll(r.Body)
	c := command{ID: rand.Text(), Put: r.Method == http.MethodPut, Key: r.URL.Query().Get("key"), Value: string(value)}
	if err != nil || !utf8.ValidString(c.Key) || !utf8.ValidString(c.Value) {
		http.Error(w, "keys and values must be UTF-8 text", http.StatusBadRequest)
		return
	}
	text, _ := json.Marshal(c) // can't fail for strings
	result := make(chan string, 1)
	accepted := false
	s.call(func() {
		s.waiting[c.ID] = result
		accepted = s.node.Propose(string(text))
	})
	defer s.call(func() { delete(s.waiting, c.ID) })
	if !accepted {
		http.Error(w, "this server is not the leader", http.StatusMisdirectedRequest)
		return
	}
	select {
	case value := <-result:
		_, _ = io.WriteString(w, value) // the client may be gone
	case <-time.After(requestTimeout):
		http.Error(w, "the command was not committed in time", http.StatusGatewayTimeout)
	}
}

func (s *server) status(w http.ResponseWriter, _ *http.Request) {
	var text string
	s.call(func() {
		term, leader := s.node.Status()
		text = fmt.Sprintf("term=%d leader=%t keys=%d", term, leader, len(s.pairs))
	})
	_, _ = io.WriteString(w, text) // the client may be gone
}

// Save implements raft.Host. If the write fails, the process exits: the node must not continue as
// if its state were durable.
func (s *server) Save(state []byte) {
	if err := atomicfile.Write(vfs.Default, s.file, state); err != nil {
		log.Fatalf("cannot save the Raft state: %v", err)
	}
}

// Send implements raft.Host. It never blocks. If the outbox is full, it drops the message, since
// Raft resends whatever is lost.
func (s *server) Send(to int, message []byte) {
	select {
	case s.outboxes[to-1] <- bytes.Clone(message):
	default:
	}
}

// transmit posts the messages in an outbox to one server, one at a time.
func transmit(outbox <-chan []byte, url string) {
	for message := range outbox {
		_, _, _ = request(context.Background(), http.MethodPost, url, string(message)) // an error means a lost message
	}
}

// Apply implements raft.Host.
func (s *server) Apply(text string) {
	var c command
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		log.Fatalf("Raft applied %q, which no server proposed", text)
	}
	s.commands++
	if c.Put {
		s.pairs[c.Key] = c.Value
	}
	if result := s.waiting[c.ID]; result != nil {
		result <- s.pairs[c.Key]
		delete(s.waiting, c.ID)
	}
}

// Restore implements raft.Host.
func (s *server) Restore(snapshot string) {
	s.pairs = map[string]string{}
	s.commands = 0
	if err := json.Unmarshal([]byte(snapshot), &s.pairs); err != nil {
		log.Fatalf("Raft restored %q, which is not a server's snapshot", snapshot)
	}
}
