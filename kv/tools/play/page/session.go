// Shell sessions. Each socket has a shell of its own, which ends when the socket closes:
//
//	◄── {"prompt": "tinykv> ", ...}                          the initial state
//	──► {"line": "begin", "columns": 50}
//	◄── {"output": "transaction 12:00:01.120\n", "prompt": "tinykv*> ", "inTransaction": true, ...}
//	──► {"interrupt": true}                                  ctrl-C; it has no reply of its own

package page

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"unicode/utf8"

	"tinykv/kv/tools/shell"
)

// maxOutputBytes limits what one command prints. A browser takes seconds to lay out more.
const maxOutputBytes = 256 << 10

// request is a message from the page.
type request struct {
	Line      string `json:"line"`
	Columns   int    `json:"columns"` // the width of the log; 0 means no limit
	Interrupt bool   `json:"interrupt"`

	ctx context.Context // cancelled by an interrupt
	err error           // why the message is invalid
}

// reply is the result of a line.
type reply struct {
	Output string `json:"output"`
	Notice string `json:"notice"` // what a terminal's shell prints on standard error
	Failed bool   `json:"failed"`
	shell.State
}

// session runs a shell until its tab closes the socket. The query holds the state of a session that
// the tab has lost, if any.
func (cfg Config) session(r *http.Request, s socket) {
	ctx, end := context.WithCancel(r.Context())
	defer end()
	var output limitedBuffer
	var notices bytes.Buffer
	opts := cfg.Shell
	opts.Out, opts.Err = &output, &notices
	opts.Terminal, opts.Files = true, false
	opts.OutputLimit = maxOutputBytes
	sh := shell.New(opts)
	defer func() { sh.Close() }()
	sh.Resume(shell.State{InTransaction: r.FormValue("inTransaction") == "true", CF: r.FormValue("cf")})

	requests := make(chan request)
	go func() {
		defer close(requests)
		defer end() // a command that is waiting for a lock must not outlive its tab
		s.readRequests(ctx, requests)
	}()
	var failure error
	for s.send(reply{output.take(), notices.String(), failure != nil, sh.State()}) == nil {
		notices.Reset()
		next, open := <-requests
		if !open {
			return
		}
		if failure = next.err; failure != nil {
			sh.RejectLine(failure)
			continue
		}
		sh.Resize(next.Columns)
		if failure = sh.RunTyped(ctx, next.ctx, next.Line); errors.Is(failure, shell.ErrQuit) {
			sh.Close()
			sh, failure = shell.New(opts), nil
			fmt.Fprintln(&notices, "this session has ended, and a new one has begun; to stop the cluster, "+
				"quit in its terminal")
		}
	}
}

// readRequests passes each line to requests until the socket closes or ctx is done.
func (s socket) readRequests(ctx context.Context, requests chan<- request) {
	interrupt := context.CancelFunc(func() {}) // stops the latest line
	defer func() { interrupt() }()
	for {
		_, message, err := s.NextReader()
		if err != nil {
			return
		}
		var next request
		limited := &io.LimitedReader{R: message, N: shell.MaxLineBytes}
		if next.err = json.NewDecoder(limited).Decode(&next); next.err != nil && limited.N == 0 {
			next.err = shell.ErrLongLine
		}
		interrupt() // the page sends a line only after the previous one's reply
		if next.Interrupt {
			continue
		}
		lineCtx, cancel := context.WithCancel(ctx)
		next.ctx, interrupt = lineCtx, cancel
		select {
		case requests <- next:
		case <-ctx.Done():
			return
		}
	}
}

// limitedBuffer collects up to maxOutputBytes.
type limitedBuffer struct{ text []byte }

// Write implements io.Writer.
func (b *limitedBuffer) Write(p []byte) (int, error) {
	n := min(len(p), maxOutputBytes-len(b.text))
	b.text = append(b.text, p[:n]...)
	if n < len(p) {
		b.text = bytes.TrimRight(b.text, string(utf8.RuneError)) // the limit may have split a character
		return n, fmt.Errorf("the page shows only the first %d KiB: use tinykv shell in a terminal", maxOutputBytes>>10)
	}
	return n, nil
}

// take returns the text and empties the buffer.
func (b *limitedBuffer) take() string {
	text := string(b.text)
	b.text = nil
	return text
}
