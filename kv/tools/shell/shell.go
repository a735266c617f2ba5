// The Shell type, its options, and how it runs a command.

package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"strings"
	"time"

	"tinykv/internal/screen"
	"tinykv/kv/client"
	"tinykv/kv/node/logview"
	"tinykv/kv/node/statusapi"
	"tinykv/kv/region"
	scheduler "tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

// KV is the part of client.Raw that the shell uses.
type KV interface {
	Get(ctx context.Context, key []byte) (value []byte, found bool, err error)
	BatchGet(ctx context.Context, keys [][]byte) ([][]byte, error)
	PutTTL(ctx context.Context, key, value []byte, ttl time.Duration) error
	BatchPut(ctx context.Context, pairs []client.Pair) error
	Delete(ctx context.Context, key []byte) error
	BatchDelete(ctx context.Context, keys [][]byte) error
	DeleteRange(ctx context.Context, keys region.Range) error
	All(ctx context.Context, opts client.ScanOptions) iter.Seq2[client.Pair, error]
	TTL(ctx context.Context, key []byte) (ttl time.Duration, found bool, err error)
	CompareAndSwap(ctx context.Context, s client.Swap) (client.Swapped, error)
	Checksum(ctx context.Context, keys region.Range) (client.Checksum, error)
}

// Cluster is the part of the scheduler client that the shell uses.
type Cluster interface {
	API(ctx context.Context) (scheduler.API, error)
	Members(ctx context.Context) (scheduler.Members, error)
	Store(ctx context.Context, id uint64) (scheduler.StoreInfo, error)
	Stores(ctx context.Context) ([]scheduler.StoreInfo, error)
	DrainStore(ctx context.Context, id uint64) error
	RemoveStore(ctx context.Context, id uint64) error
	Region(ctx context.Context, key []byte) (scheduler.RegionInfo, bool, error)
	ScanRegions(ctx context.Context, keys region.Range, limit int) ([]scheduler.RegionInfo, error)
	SplitRegions(ctx context.Context, keys [][]byte) (created []uint64, done int, err error)
	Timestamp(ctx context.Context) (scheduler.Timestamp, error)
}

// Regions changes region leaders and replicas and queries region status and health. admin.Regions
// implements it.
type Regions interface {
	Health(ctx context.Context) (scheduler.Health, error)
	SafePoints(ctx context.Context) (cluster.SafePoints, error)
	Status(ctx context.Context) (map[uint64]statusapi.RegionStatus, error)
	TransferLeader(ctx context.Context, region, store uint64) error
	AddPeer(ctx context.Context, region, store uint64) error
	RemovePeer(ctx context.Context, region, store uint64) error
	Move(ctx context.Context, region, from, to uint64) error
	Undrain(ctx context.Context, store uint64) error
	Merge(ctx context.Context, region, target uint64) error
	Check(ctx context.Context, region uint64) (statusapi.Checksum, error)
	Log(ctx context.Context, region uint64, span logview.Span) (logview.Table, error)
}

// Language is another language, such as SQL, that sees each line before the shell does.
type Language interface {
	// RunLine either runs the line itself and returns "", or returns a command for the shell to
	// run.
	RunLine(ctx context.Context, line string) (command string, err error)
	// Prompt returns the text before the cursor.
	Prompt() string
	// Discard drops the earlier lines of an unfinished statement and reports whether there were
	// any.
	Discard() bool
}

// Options configures a Shell.
type Options struct {
	KV           func(cf string) KV // the raw API on a column family
	Transactions Transactions
	Cluster      Cluster
	Regions      Regions
	FailPoints   FailPoints
	// Processes adds commands that inject faults; may be nil.
	Processes Processes
	Language  Language // may be nil
	// StopAtError makes RunPipe stop at the first line that fails and return its error.
	StopAtError bool

	// Files lets commands read and write the files that they name. A prompt that is reached over
	// the network must not set it.
	Files bool

	Out io.Writer // results
	Err io.Writer // errors, notices and progress
	// OutputLimit, if positive, says that Out fails after this many bytes from one command. The
	// shell ignores it if Files is set, because a file must get whole values.
	OutputLimit int
	// Terminal means that a person reads Out, on a terminal or on a page.
	Terminal bool
	JSON     bool // print each result as one line of JSON
	// Timeout limits each command, or each request of a command that streams. 0 means the client's
	// timeout.
	Timeout time.Duration

	// Only RunArgs uses the remaining fields.
	In         io.Reader // standard input
	Escapes    bool      // \xNN in an argument is the byte NN
	Invocation []string  // the program's name and arguments before the command, for hints
}

// Shell runs commands. Only one goroutine may use it.
type Shell struct {
	opts    Options
	table   table
	cf      string      // column family for commands; "" means default
	txn     *client.Txn // the open transaction, or nil
	failed  bool        // a transaction has ended before its commit or rollback: see fail
	columns int         // see Resize; 0 means no limit
	// onCommandLine is true in RunArgs, so the user's next command starts a new session.
	onCommandLine bool
}

// New returns a Shell.
func New(opts Options) *Shell {
	opts.Err = screen.NewWriter(opts.Err)
	return &Shell{opts: opts, table: newTable(opts.Processes)}
}

// ErrNegative is returned by RunArgs if the command worked, but its answer is no: a key has no
// value, or cas didn't swap. The shell has already reported that.
var ErrNegative = errors.New("the answer is no")

// Run runs a command and prints its result. If words is empty, Run does nothing. An error is a
// single line saying that the command is unknown, has invalid arguments, or failed.
func (s *Shell) Run(ctx context.Context, words []Word) error {
	if len(words) == 0 {
		return nil
	}
	c, err := s.table.find(words[0].Text)
	if err != nil {
		return err
	}
	in, err := c.parse(words[1:])
	if errors.Is(err, errUnknownFlag) && s.onCommandLine {
		return fmt.Errorf("%w; flags such as --json and --escapes go before %s", err, c.name)
	}
	if err != nil {
		return err
	}
	if s.failed && c.onKeys {
		return errAfterFailure
	}
	if s.txn != nil && c.raw {
		return fmt.Errorf("%s works on raw pairs: commit or roll back the transaction first", c.name)
	}
	if !c.unlimited {
		var cancel context.CancelFunc
		ctx, cancel = s.withTimeout(ctx)
		defer cancel()
	}
	res, err := c.run(ctx, s, in)
	// A command that returns errCritical also has a result that must be printed.
	if err != nil && !errors.Is(err, errCritical) {
		return s.withRepair(ctx, abridged(err))
	}
	if err := errors.Join(s.write(res), err); err != nil {
		return err
	}
	if answer, ok := res.(answer); ok && answer.isNegative() && s.onCommandLine {
		return ErrNegative
	}
	return nil
}

// maxErrorBytes limits the text of an error. Errors from the system or a server may repeat a whole
// argument, such as a path.
const maxErrorBytes = 4 << 10

// abridged returns err without the middle of its text, if that text is too long.
func abridged(err error) error {
	const kept = 200 // bytes at each end
	text := err.Error()
	if len(text) <= maxErrorBytes {
		return err
	}
	return rewordedError{strings.ToValidUTF8(text[:kept]+"..."+text[len(text)-kept:], ""), err}
}

// withTimeout applies the per-command timeout to ctx.
func (s *Shell) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.opts.Timeout <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, s.opts.Timeout)
}

// RunLine parses a line and runs it.
func (s *Shell) RunLine(ctx context.Context, line string) (err error) {
	if s.opts.Language != nil {
		if line, err = s.opts.Language.RunLine(ctx, line); err != nil {
			return err
		}
	}
	words, err := ParseWords(line)
	if err != nil {
		return err
	}
	return s.Run(ctx, words)
}

// commandIn returns the shell command in a line, unless the line is in Options.Language. There, a
// command starts with a backslash and may end with a semicolon.
func (s *Shell) commandIn(line string) (command string, found bool) {
	if s.opts.Language == nil {
		return line, true
	}
	command, found = strings.CutPrefix(strings.TrimLeft(line, blanks), `\`)
	if statement, ended := strings.CutSuffix(strings.TrimRight(command, blanks), ";"); ended {
		return statement, found
	}
	return command, found
}

// RunArgs runs a command whose words come from the program's command line, in its own session. Each
// argument is taken as it is, unless Options.Escapes is set. Leaving a transaction open is an
// error, and the transaction is rolled back. Changing the column family is also an error.
func (s *Shell) RunArgs(ctx context.Context, args []string) (err error) {
	s.onCommandLine = true
	defer func() { s.onCommandLine = false }()
	defer s.rollback()
	words := make([]Word, len(args))
	for i, arg := range args {
		words[i].Text = arg
		if s.opts.Escapes {
			words[i].Quoted = strings.HasPrefix(arg, `\`)
			if words[i].Text, err = unescape(arg, `\x5c for a backslash`); err != nil {
				return fmt.Errorf("argument %s: %w", truncate([]byte(arg)), err)
			}
		}
	}
	if err := s.Run(ctx, words); err != nil && !errors.Is(err, ErrQuit) {
		return err
	}
	return s.endSession()
}

// write prints a result as text or as JSON.
func (s *Shell) write(res result) error {
	if res == nil {
		return nil
	}
	if s.opts.JSON {
		line := newJSONBuffer(s.opts.Out)
		if err := line.encoder.Encode(res); err != nil {
			return err
		}
		return line.flush()
	}
	out, text := s.opts.Out, res.text()
	const unlimited = math.MaxInt32
	columns := cmp.Or(max(s.columns, 0), unlimited)
	if screen.IsTerminal(out) {
		columns = screen.Columns(out)
	}
	switch res := res.(type) {
	case tableResult:
		text = screen.Fit(res.textWithin(columns), columns)
		text = joinLines(text, res.next)
	case logResult:
		if columns != unlimited {
			text = res.Text(columns)
		}
	case value:
		if b, found := res.bytes(); found && s.printsForProgram() {
			_, err := out.Write(append(b, '\n'))
			return err
		}
	case values, swapResult, mvccResult: // wrapping would alter the user's values
	default:
		text = screen.Fit(text, columns)
	}
	if text == notFound && s.onCommandLine { // a script must not take the notice for a value
		out = s.opts.Err
	}
	_, err := fmt.Fprintln(out, text)
	return err
}

// printsForProgram reports whether the output is that of a single command, and goes to a program or
// a file.
func (s *Shell) printsForProgram() bool { return s.onCommandLine && !s.opts.Terminal }

// rawErr returns Options.Err without line wrapping.
func (s *Shell) rawErr() io.Writer { return screen.Unwrap(s.opts.Err) }

// kv returns the open transaction, or else the raw API on the current column family.
func (s *Shell) kv() KV {
	if s.txn != nil {
		return transactional{txn: s.txn}
	}
	return s.opts.KV(s.cf)
}
