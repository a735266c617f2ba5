// Sessions. This is the program's main lesson: MongoDB's transactions map one-to-one onto ours.
//
//	a command with startTransaction      Begin
//	other commands with its txnNumber    reads and writes of that Txn
//	commitTransaction                    Commit; a retry gets the saved result
//	abortTransaction, or any error       Rollback

package main

import (
	"context"
	"maps"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

// Limits. The durations are MongoDB's defaults.
const (
	sessionTTL     = 30 * time.Minute // after its last use
	cursorTTL      = 10 * time.Minute // after its last use
	transactionTTL = time.Minute      // after it starts
	maxSessions    = 100_000
	maxCursors     = 1000
)

// session is the state of the last transaction a driver started under a given session id.
type session struct {
	used time.Time // the time of its last command; guarded by server.mu

	mu        sync.Mutex  // held while a command runs
	number    int64       // the transaction's txnNumber; -1 before the first transaction
	txn       *client.Txn // nil once it has ended
	began     time.Time
	committed bool  // Commit was called
	result    error // the result of Commit

	failedCommits uint32 // over all of the session's transactions
}

var (
	errAborted = noSuchTransaction.errorf("the transaction was aborted").withLabel(labelTransient)
	// errForgotten is returned for a commit of an unknown transaction. This front may have
	// committed that transaction and then restarted, so the error omits labelTransient, which would
	// make the driver rerun the transaction.
	errForgotten = noSuchTransaction.errorf(
		"the transaction is unknown to this front end; if this commit is a retry, its outcome is unknown")
)

// runner runs a command in a transaction. failedCommits selects a guard: see guardOf.
type runner func(txn *client.Txn, failedCommits uint32) (bson.D, error)

// inSession runs a command that has a txnNumber in its session's transaction, starting the
// transaction if the command asks for that. It handles commits and aborts itself and calls run for
// any other command.
func (s *server) inSession(ctx context.Context, command bson.D, run runner) error {
	args := newArguments(command)
	id := required[bson.D](args, "lsid")
	number := required[int64](args, "txnNumber")
	if args.err != nil {
		return args.err
	}
	start := optional(args, "startTransaction", false)
	if optional(args, "autocommit", true) {
		args.fail(illegalOperation.errorf(
			"Transaction numbers are only allowed in transactions here: use retryWrites=false"))
	}
	name := command[0].Key
	if name == "commitTransaction" { // request.run checks the other commands
		args.fail(checkGeneralFields(command))
	}

	ses, err := s.session(sortKey(id))
	if err != nil {
		return err
	}
	ses.mu.Lock()
	defer ses.mu.Unlock()
	openBefore := ses.txn
	defer func() {
		if openBefore != nil && openBefore != ses.txn { // this command ended that transaction
			s.closeCursors(openBefore)
		}
	}()

	// A driver numbers a session's transactions in increasing order. A higher number without
	// startTransaction belongs to a transaction whose start is unknown to this front.
	if number < ses.number || number == ses.number && start {
		args.fail(transactionTooOld.errorf("the session has already started transaction %d", ses.number))
	}
	switch {
	case args.err != nil:
		if number == ses.number {
			ses.abort()
		}
		return args.err
	case start:
		ses.abort()
		ses.number = number
		ses.began = time.Now()
		ses.committed = false
		if ses.txn, err = s.client.Begin(ctx); err != nil {
			return err
		}
	case number > ses.number && name == "commitTransaction":
		return errForgotten
	case number > ses.number:
		return errAborted
	}
	return ses.run(ctx, name, run)
}

// abortRejected aborts the transaction of a command that parseMessage has rejected. Otherwise a
// commit would succeed without that command's writes. It does nothing unless the command's session
// id and txnNumber are readable.
func (s *server) abortRejected(ctx context.Context, command bson.Raw) {
	id, _, err := cutDocument(command.Lookup("lsid").Value)
	number, hasNumber := command.Lookup("txnNumber").Int64OK()
	if err == nil && hasNumber {
		// The reply doesn't matter: an abort fails only if that transaction isn't open.
		s.handle(ctx, document("abortTransaction", 1, "lsid", id, "txnNumber", number, "autocommit", false))
	}
}

// run runs a command in the session's last transaction.
func (ses *session) run(ctx context.Context, name string, run runner) error {
	switch {
	case ses.committed && name == "commitTransaction":
		return ses.result
	case ses.committed:
		return transactionEnded.errorf("transaction %d has been committed", ses.number)
	case ses.txn == nil:
		return errAborted
	case name == "commitTransaction":
		ses.result = ses.txn.Commit(ctx)
		ses.txn = nil
		ses.committed = true
		if ses.result != nil {
			ses.failedCommits++
		}
		return ses.result
	case name == "abortTransaction":
		ses.abort()
		return nil
	}
	reply, err := run(ses.txn, ses.failedCommits)
	if err != nil || field(reply, "writeErrors") != (missing{}) {
		ses.abort()
	}
	return err
}

func (ses *session) abort() {
	if ses.txn != nil {
		ses.txn.Rollback()
		ses.txn = nil
	}
}

// closeCursors frees the cursors of a transaction that has ended.
func (s *server) closeCursors(owner *client.Txn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.cursors, func(_ int64, c *cursor) bool { return c.owner == owner })
}

// session returns the session with the given id, creating it if necessary.
func (s *server) session(id string) (*session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ses := s.sessions[id]
	if ses == nil {
		if len(s.sessions) >= maxSessions {
			return nil, exceededMemoryLimit.errorf("there are %d sessions: end some", maxSessions)
		}
		ses = &session{number: -1}
		s.sessions[id] = ses
	}
	ses.used = time.Now()
	return ses, nil
}

// endSessions discards sessions. Their open transactions don't need a rollback, because a Txn
// buffers its writes in the front's memory until it commits.
func endSessions(r *request) bson.D {
	r.server.mu.Lock()
	defer r.server.mu.Unlock()
	for _, id := range required[bson.A](r.arguments, r.name) {
		delete(r.server.sessions, sortKey(id))
	}
	return nil
}

// expire discards expired cursors and sessions and aborts expired transactions.
func (s *server) expire(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.cursors, func(_ int64, c *cursor) bool { return now.Sub(c.used) > cursorTTL })
	maps.DeleteFunc(s.sessions, func(_ string, ses *session) bool { return now.Sub(ses.used) > sessionTTL })
	for _, ses := range s.sessions {
		if ses.mu.TryLock() { // a session that is running a command is left for the next sweep
			if now.Sub(ses.began) > transactionTTL {
				ses.abort()
			}
			ses.mu.Unlock()
		}
	}
}
