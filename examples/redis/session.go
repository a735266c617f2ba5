// One connection: its commands in order, MULTI blocks, and watched keys.

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// session is the state of a connection.
type session struct {
	server *server
	options

	// A MULTI block queues commands until EXEC runs them as one transaction.
	inMulti    bool
	queue      []request
	queueBytes int
	refused    bool // a command in the block was refused, so EXEC must fail

	watched map[string]watch // by meta key
}

// options are the connection settings that commands can change.
type options struct {
	protocol
	db         byte
	clientName string
}

// ServeConn implements front.Server.
func (s *server) ServeConn(ctx context.Context, conn net.Conn) {
	out := bufio.NewWriter(conn)
	defer out.Flush()
	in := bufio.NewReaderSize(flushingReader{conn, out}, maxLineBytes)
	session := &session{server: s}
	for {
		words, err := readCommand(in)
		var answer reply
		last := false // close the connection after this answer
		switch {
		case errors.Is(err, errTooLarge):
			answer = session.refuse(err.Error())
		case errors.As(err, new(protocolError)):
			answer = errorReply(err.Error())
			last = true
		case err != nil:
			return
		case len(words) == 0: // an empty command gets no reply
		case isHTTP(words[0]):
			return
		case strings.EqualFold(words[0], "quit"):
			answer = ok
			last = true
		default:
			answer = session.handle(ctx, words)
		}
		if _, err := out.WriteString(string(answer)); err != nil {
			return
		}
		if last {
			return
		}
	}
}

// isHTTP reports whether a line's first word identifies it as part of an HTTP request. A web page
// can make a browser send such a request to this port with commands in its body, so the front
// closes the connection, as Redis does.
func isHTTP(word string) bool {
	return strings.EqualFold(word, "post") || strings.EqualFold(word, "host:")
}

// flushingReader flushes the replies before waiting for more commands. Until then they accumulate
// in a buffer, so answering a pipeline takes few network writes.
type flushingReader struct {
	in  io.Reader
	out *bufio.Writer
}

func (r flushingReader) Read(b []byte) (int, error) {
	if err := r.out.Flush(); err != nil {
		return 0, err
	}
	return r.in.Read(b)
}

// handle answers one command.
func (s *session) handle(ctx context.Context, words []string) reply {
	req, err := parseRequest(words)
	switch {
	case err != nil && req.name == "exec":
		s.reset()
		return errorReply("EXECABORT Transaction discarded because of: " + strings.TrimPrefix(err.Error(), "ERR "))
	case err != nil:
		return s.refuse(err.Error())
	case req.name == "multi" && s.inMulti:
		return errorReply("ERR MULTI calls can not be nested")
	case req.name == "multi":
		s.inMulti = true
		return ok
	case (req.name == "exec" || req.name == "discard") && !s.inMulti:
		return errorReply("ERR " + strings.ToUpper(req.name) + " without MULTI")
	case req.name == "exec":
		return s.exec(ctx)
	case req.name == "watch" && s.inMulti:
		return errorReply("ERR WATCH inside MULTI is not allowed")
	case req.name == "watch":
		return s.watch(ctx, req.args)
	case req.name == "discard", req.name == "unwatch" && !s.inMulti:
		s.reset()
		return ok
	case s.inMulti:
		return s.enqueue(req)
	}
	replies, err := s.execute(ctx, []request{req}, nil)
	if err != nil {
		return failure(err)
	}
	return replies[0]
}

// refuse returns the error for a command that can't be run or queued. Inside a MULTI block, it also
// makes the subsequent EXEC fail.
func (s *session) refuse(text string) reply {
	s.refused = s.inMulti
	return errorReply(text)
}

func (s *session) enqueue(req request) reply {
	for _, arg := range req.args {
		s.queueBytes += len(arg) + argumentBytes
	}
	s.queueBytes += argumentBytes // for the name
	if s.queueBytes > maxCommandBytes {
		return s.refuse(fmt.Sprintf("ERR the commands in a MULTI block exceed %d bytes", maxCommandBytes))
	}
	s.queue = append(s.queue, req)
	return status("QUEUED")
}

func (s *session) exec(ctx context.Context) reply {
	defer s.reset()
	if s.refused {
		return errorReply("EXECABORT Transaction discarded because of previous errors.")
	}
	replies, err := s.execute(ctx, s.queue, s.watched)
	switch {
	case errors.Is(err, errWatchedKeyChanged):
		return s.nullArray()
	case err != nil:
		return failure(err)
	}
	return array(replies...)
}

// reset ends the MULTI block, if any, and clears the watched keys.
func (s *session) reset() { *s = session{server: s.server, options: s.options} }

// watch is the state of a key at the time of WATCH.
type watch struct {
	commitTS uint64 // the commit timestamp of its meta pair
	expiry   int64  // as in meta
}

// placeholderTTL is how long a missing key can be watched. After that, EXEC fails as if the key had
// changed.
const placeholderTTL = 24 * time.Hour

var errWatchedKeyChanged = errors.New("a watched key has changed")

// watch implements WATCH. It records the commit timestamp of each key's meta pair, and EXEC fails
// if that timestamp has changed.
//
// A missing key has no meta pair, so if it were created and then deleted, EXEC would see no
// difference. watch therefore writes a placeholder as the missing key's meta pair. Creating the key
// overwrites the placeholder, which EXEC detects.
func (s *session) watch(ctx context.Context, keys []string) reply {
	found := map[string]watch{}
	for again := true; again; {
		err := s.server.transact(ctx, nil, func(t *transaction) {
			c := t.newCall(&s.options)
			for _, key := range keys {
				o := c.lookup(key)
				if !o.exists() && o.kind != kindPlaceholder {
					o.meta = meta{kind: kindPlaceholder, expiry: t.now + placeholderTTL.Milliseconds()}
					o.changed = true
				}
				found[o.metaKey] = watch{t.commitTS(o.metaKey), o.expiry}
			}
			c.save()
			again = t.wrote // a second transaction must read the commit timestamps of the new placeholders
		})
		if err != nil {
			return failure(err)
		}
	}
	if s.watched == nil {
		s.watched = map[string]watch{}
	}
	for key, w := range found {
		if _, earlier := s.watched[key]; !earlier { // a key's first WATCH takes precedence
			s.watched[key] = w
		}
	}
	return ok
}

// checkWatched aborts the transaction if a watched key has been written or has expired.
func (t *transaction) checkWatched(watched map[string]watch) {
	for key, w := range watched {
		if t.commitTS(key) != w.commitTS || t.isPast(w.expiry) {
			t.abort(errWatchedKeyChanged)
		}
	}
}
