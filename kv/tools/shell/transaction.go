// Transactions: between begin and commit, all commands on keys belong to one transaction.

package shell

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"tinykv/kv/client"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// Transactions is the part of the client that the shell uses for transactions.
type Transactions interface {
	Begin(ctx context.Context) (*client.Txn, error)
	Records(ctx context.Context, key []byte) (client.KeyRecords, error)
}

// errNoTransaction is returned by commands that need a transaction.
var errNoTransaction = errors.New("there is no transaction: type begin first")

// errAfterFailure is returned by each command that may have been meant for a failed transaction.
var errAfterFailure = errors.New("the transaction has failed, so this command didn't run: type rollback")

// errUnfinished is returned when a script ends before its transaction does.
var errUnfinished = errors.New("the input ended inside a transaction, so none of it was written: put begin and " +
	"commit in the same script, or type them at the prompt")

func transactionCommands() []command {
	return []command{
		{
			name:  "begin",
			short: "start a transaction",
			long: "get, put, delete, scan, export, import and lock are then part of it until commit or rollback. " +
				"It reads keys as they were at begin. Transactional data is separate: outside a transaction, get " +
				"and put use raw pairs.",
			run: runBegin,
		},
		{
			name:  "commit",
			short: "make all the transaction's writes visible",
			flags: []flag{{
				name:  "die-after",
				value: "PHASE",
				short: "stop like a killed client: after prewrite or after primary",
			}},
			run: runCommit,
		},
		{name: "rollback", short: "end the transaction and discard its changes", run: runRollback},
		{
			name:  "lock",
			args:  "KEY...",
			min:   1,
			max:   -1,
			short: "lock keys until the transaction ends",
			long: "Other transactions must wait to lock or write them. get then returns the newest value.\n" +
				"  Lock a key before you read it: locking a key that may have changed since you read it is a conflict.",
			run: runLock,
		},
		{
			name:    "mvcc",
			args:    "KEY",
			min:     1,
			max:     1,
			short:   "show the lock and the versions of a key",
			long:    "The newest version comes first. Times come from the scheduler's clock.",
			example: []string{"mvcc a"},
			run:     runMVCC,
		},
	}
}

func runBegin(ctx context.Context, s *Shell, _ input) (result, error) {
	if s.txn != nil {
		return nil, fmt.Errorf("transaction %s is still open: type commit or rollback",
			mvcc.DescribeTS(s.txn.StartTS()))
	}
	var err error
	if s.txn, err = s.opts.Transactions.Begin(ctx); err != nil {
		s.fail()
		return nil, err
	}
	s.failed = false
	return report{"transaction " + mvcc.DescribeTS(s.txn.StartTS()), object{"start_ts": decimal(s.txn.StartTS())}}, nil
}

func runCommit(ctx context.Context, s *Shell, in input) (result, error) {
	if s.failed {
		s.failed = false
		return nil, errors.New("the transaction has failed, so it can't commit: begin again")
	}
	if s.txn == nil {
		return nil, errNoTransaction
	}
	if in.has("die-after") {
		return s.commitAndDie(ctx, in.flags["die-after"])
	}
	err := s.txn.Commit(ctx)
	s.txn = nil
	return okResult{true}, explain(err)
}

// commitAndDie runs "commit --die-after PHASE". It abandons the commit after that phase, as a
// killed client would. The shell itself keeps running.
func (s *Shell) commitAndDie(ctx context.Context, phase string) (result, error) {
	after := client.AfterPrewrite
	text := "died after the prewrite: the keys stay locked until another client rolls them back"
	switch strings.ToLower(phase) {
	case "prewrite": // as set above
	case "primary":
		after = client.AfterPrimary
		text = "died after committing the primary: other keys stay locked until another client commits them"
	default:
		return nil, fmt.Errorf("--die-after %s: use prewrite or primary", truncate([]byte(phase)))
	}
	err := s.txn.CommitAndDie(ctx, after)
	s.txn = nil
	return textResult{text}, explain(err)
}

func runRollback(_ context.Context, s *Shell, _ input) (result, error) {
	if s.txn == nil && !s.failed {
		return nil, errNoTransaction
	}
	s.rollback()
	return okResult{true}, nil
}

// rollback ends the transaction, if there is one.
func (s *Shell) rollback() {
	if s.txn != nil {
		s.txn.Rollback()
		s.txn = nil
	}
	s.failed = false
}

// fail rolls the transaction back before the user has ended it. Its remaining lines may already be
// pasted or typed ahead, and outside it they would change raw pairs. So commands on keys fail until
// the next commit, rollback or begin.
func (s *Shell) fail() {
	s.rollback()
	s.failed = true
}

// endSession rolls back any transaction the session left open. It returns errUnfinished if there
// was one.
func (s *Shell) endSession() error {
	if s.txn == nil {
		return nil
	}
	s.rollback()
	return errUnfinished
}

func runLock(ctx context.Context, s *Shell, in input) (result, error) {
	if s.txn == nil {
		return nil, errNoTransaction
	}
	if err := s.txn.LockKeys(ctx, in.args...); err != nil {
		s.fail()
		return nil, fmt.Errorf("the transaction was rolled back: %w", explain(err))
	}
	return okResult{true}, nil
}

// explain rewords a transaction error for the shell.
func explain(err error) error {
	var conflict *txn.WriteConflictError
	var locked *txn.KeyIsLockedError
	var gone *txn.TxnLockNotFoundError
	switch {
	case errors.Is(err, client.ErrUndetermined):
		// The transaction may have committed, so don't explain the wrapped cause as a failure.
		return err
	case errors.As(err, &gone), errors.As(err, &conflict) && conflict.Reason == txn.SelfRolledBack:
		return errors.New("the transaction took too long, and another client rolled it back: begin again")
	case errors.As(err, &conflict) && conflict.Reason == txn.PessimisticRetry:
		return fmt.Errorf("conflict: %s may have changed since it was read: begin again, and lock it first",
			truncate(conflict.Key))
	case errors.As(err, &conflict) && conflict.ConflictCommitTS == 0:
		return fmt.Errorf("conflict: transaction %s has locked %s; nothing was written: begin again",
			mvcc.DescribeTS(conflict.ConflictStartTS), truncate(conflict.Key))
	case errors.As(err, &conflict):
		return fmt.Errorf("conflict: another transaction committed %s at %s, after this one began; nothing was "+
			"written: begin again",
			truncate(conflict.Key), mvcc.DescribeTS(conflict.ConflictCommitTS))
	case errors.As(err, &locked):
		return fmt.Errorf("transaction %s locked %s and didn't finish in time",
			mvcc.DescribeTS(locked.Lock.StartTS), truncate(locked.Key))
	case errors.Is(err, client.ErrDeadlock):
		return fmt.Errorf("%w: begin again", err)
	}
	return err
}

// transactional is the part of KV that works inside a transaction. Its other methods must not be
// called.
type transactional struct {
	KV
	txn *client.Txn
}

func (t transactional) Get(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	value, found, err = t.txn.Get(ctx, key)
	return value, found, explain(err)
}

func (t transactional) PutTTL(_ context.Context, key, value []byte, ttl time.Duration) error {
	if ttl > 0 {
		return errors.New("transactions don't support --ttl")
	}
	return t.txn.Set(key, value)
}

func (t transactional) Delete(_ context.Context, key []byte) error { return t.txn.Delete(key) }

func (t transactional) BatchPut(ctx context.Context, pairs []client.Pair) error {
	for _, p := range pairs {
		if err := t.PutTTL(ctx, p.Key, p.Value, p.TTL); err != nil {
			return err
		}
	}
	return nil
}

func (t transactional) All(ctx context.Context, opts client.ScanOptions) iter.Seq2[client.Pair, error] {
	return func(yield func(client.Pair, error) bool) {
		for pair, err := range t.txn.All(ctx, opts) {
			if err != nil {
				err = explain(err)
			}
			if !yield(pair, err) {
				return
			}
		}
	}
}

func runMVCC(ctx context.Context, s *Shell, in input) (result, error) {
	records, err := s.opts.Transactions.Records(ctx, in.args[0])
	if err != nil {
		return nil, err
	}
	res := mvccResult{Versions: []shownVersion{}}
	room := s.room()
	if l := records.Lock; l != nil {
		res.Lock = &shownLock{Kind: l.Kind.String(), Started: l.StartTS, primary: l.Primary}
		res.Lock.Primary, res.Lock.PrimaryBase64 = textOrBase64(l.Primary)
		if l.ShortValue != nil {
			res.Lock.content = newContent(l.ShortValue)
		}
	}
	for _, v := range records.Versions {
		shown := shownVersion{Committed: v.CommitTS, Kind: v.Kind.String(), Started: v.StartTS}
		if v.Kind == mvcc.KindPut {
			shown.content = newContent(room.take(v.ShortValue))
		}
		res.Versions = append(res.Versions, shown)
	}
	return res, nil
}

type mvccResult struct {
	Lock     *shownLock     `json:"lock,omitempty"`
	Versions []shownVersion `json:"versions"`
}

type shownLock struct {
	Kind string `json:"kind"`
	content
	Started       uint64  `json:"start_ts,string"`
	Primary       *string `json:"primary,omitempty"`
	PrimaryBase64 []byte  `json:"primary_base64,omitempty"`
	primary       []byte
}

type shownVersion struct {
	Committed uint64 `json:"commit_ts,string"`
	Kind      string `json:"kind"`
	content
	Started uint64 `json:"start_ts,string"`
}

// text draws the records as a timeline: first the lock, then the versions from newest to oldest.
func (r mvccResult) text() string {
	var rows [][]string
	if l := r.Lock; l != nil {
		rows = append(rows, []string{
			"┌ locked",
			recordText(l.Kind, l.content),
			"by transaction " + mvcc.DescribeTS(l.Started) + ", primary " + Quote(l.primary),
		})
	}
	for i, v := range r.Versions {
		branch := "├ "
		if i == len(r.Versions)-1 {
			branch = "└ "
		}
		rows = append(rows, []string{
			branch + mvcc.DescribeTS(v.Committed),
			recordText(v.Kind, v.content),
			"by transaction " + mvcc.DescribeTS(v.Started),
		})
	}
	if len(rows) == 0 {
		return "(no versions)"
	}
	return alignColumns(rows)
}

// recordText returns the kind of a lock or version, followed by its value if it has one.
func recordText(kind string, c content) string {
	if _, ok := c.bytes(); ok {
		return kind + " " + c.text()
	}
	return kind
}
