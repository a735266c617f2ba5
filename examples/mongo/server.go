// The command table, and how a command reads its arguments.

package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

// server is one front.
type server struct {
	client   *client.Client
	building [256]sync.Mutex // by index id; concurrent steps of a build would all work on the same batch

	// Only Sweep uses these fields.
	listed time.Time // when it last listed the collections
	due    map[collection]sweepPositions

	mu       sync.Mutex          // guards the fields below and each session's last-use time
	sessions map[string]*session // keyed by the id's sort key
	cursors  map[int64]*cursor   // keyed by id; a getMore removes its cursor while it runs
}

func newServer(c *client.Client) *server {
	return &server{
		client:   c,
		due:      map[collection]sweepPositions{},
		sessions: map[string]*session{},
		cursors:  map[int64]*cursor{},
	}
}

// request is one attempt at a command. After a conflict, the command is retried with a new request.
type request struct {
	*arguments
	server *server
	ctx    context.Context
	txn    *client.Txn // may be nil for localCommands
	owner  *client.Txn // equals txn if txn is a session's transaction; otherwise nil
	name   string      // the command's name, which is the key of its first field
	db     string

	guard      uint32   // the guard that a write locks: see guard.go
	indexes    *[]index // the indexes of the command's collection, once currentIndexes has read them
	registered bool     // the guard is registered in that collection

	// afterCommit, if set, is the rest of the command. It runs in transactions of its own.
	afterCommit func(context.Context) error
}

// handler runs a command and returns the fields of its reply, except "ok". They are discarded if
// the request has recorded an error.
type handler func(*request) bson.D

// localCommands don't touch the data.
var localCommands = map[string]handler{
	"hello":       hello,
	"isMaster":    hello,
	"ismaster":    hello,
	"buildInfo":   buildInfo,
	"buildinfo":   buildInfo,
	"ping":        func(*request) bson.D { return nil },
	"endSessions": endSessions,
	"killCursors": killCursors,
}

// dataCommands run in a transaction.
var dataCommands = map[string]handler{
	"find":            find,
	"getMore":         getMore,
	"count":           count,
	"aggregate":       aggregate,
	"insert":          insert,
	"update":          updateCommand,
	"delete":          deleteCommand,
	"findAndModify":   findAndModify,
	"create":          create,
	"createIndexes":   createIndexes,
	"listIndexes":     listIndexes,
	"dropIndexes":     dropIndexes,
	"drop":            drop,
	"dropDatabase":    drop,
	"listCollections": listCollections,
	"listDatabases":   listDatabases,
}

// generalFields may appear in any command. See checkGeneralFields.
var generalFields = []string{
	"$db", "lsid", "txnNumber", "autocommit", "startTransaction", "$clusterTime", "$readPreference", "readConcern",
	"writeConcern", "maxTimeMS", "comment", "apiVersion", "apiStrict", "apiDeprecationErrors", "allowDiskUse",
	"bypassDocumentValidation",
}

// checkGeneralFields returns an error if a general field is invalid or asks for a guarantee that
// the front doesn't provide. The accepted guarantees need no extra code because they always hold: a
// read sees all earlier commits, a transaction sees a single snapshot, and a commit is on disk on a
// majority.
func checkGeneralFields(command bson.D) error {
	args := newArguments(command)
	inTransaction := args.take("txnNumber") != missing{}
	starts := args.take("startTransaction") != missing{}
	if !inTransaction && (starts || args.take("autocommit") != missing{}) {
		args.fail(invalidOptions.errorf("startTransaction and autocommit need a txnNumber"))
	}
	if optional(args, "apiVersion", "1") != "1" {
		args.fail(notImplemented.errorf("the only apiVersion is \"1\""))
	}
	args.count("maxTimeMS", 0) // only validates the field; handle applies it

	read := newArguments(optional(args, "readConcern", bson.D{}))
	continuesTransaction := inTransaction && !starts
	if continuesTransaction && len(read.left) > 0 {
		read.fail(invalidOptions.errorf("only the first command of a transaction may have a readConcern"))
	}
	switch level := optional(read, "level", "local"); {
	case level == "snapshot" && !inTransaction:
		read.fail(notImplemented.errorf("snapshot reads outside of a transaction are not supported: start one"))
	case !slices.Contains([]string{"local", "available", "majority", "linearizable", "snapshot"}, level):
		read.fail(failedToParse.errorf("unknown readConcern level: %.100s", level))
	}

	write := newArguments(optional(args, "writeConcern", bson.D{}))
	write.ignore("j", "fsync", "wtimeout") // a write never waits for anything beyond its commit
	if w := write.take("w"); w != (missing{}) && w != "majority" {
		copies, whole := wholeNumber(w)
		zeroOrOne := copies == 0 || copies == 1
		if !whole || !zeroOrOne {
			write.fail(notImplemented.errorf("writeConcern.w must be 0, 1 or \"majority\""))
		}
	}
	return cmp.Or(args.err, read.check(), write.check())
}

// recordTimeout bounds the commands whose errors mongoose hides. They outlast an outage, because
// the application would otherwise go on without its indexes.
const recordTimeout = time.Hour

func timeoutOf(command bson.D) time.Duration {
	millis, _ := wholeNumber(field(command, "maxTimeMS"))
	switch name := command[0].Key; {
	case name == "create" || name == "createIndexes":
		return recordTimeout
	case millis > 0 && millis < client.DefaultTimeout.Milliseconds():
		return time.Duration(millis) * time.Millisecond
	}
	return client.DefaultTimeout
}

// handle returns the reply to a command.
func (s *server) handle(parent context.Context, command bson.D) bson.D {
	if len(command) == 0 {
		return errorReply(errMalformed)
	}
	ctx, cancel := context.WithTimeout(parent, timeoutOf(command))
	defer cancel()

	// run executes the command in txn. It may be called again after a conflict; r and reply belong
	// to the last call.
	var r request
	var reply bson.D
	run := func(txn *client.Txn, failedCommits uint32) (bson.D, error) {
		r = request{server: s, ctx: ctx, txn: txn, guard: guardOf(command, failedCommits)}
		reply = r.run(command)
		return reply, r.err
	}
	var err error
	switch {
	case field(command, "txnNumber") != missing{}: // part of a session's transaction
		_, err = s.catchUp(ctx, s.inSession(ctx, command, run))
	case dataCommands[command[0].Key] != nil: // runs in its own transaction
		for again := true; again; {
			again, err = s.catchUp(ctx, s.client.Run(ctx, func(txn *client.Txn) error {
				_, err := run(txn, 0)
				return err
			}))
		}
	default: // a local or unknown command needs no transaction
		_, err = run(nil, 0)
	}
	if err == nil && r.afterCommit != nil {
		err = r.afterCommit(parent)
	}
	if err != nil {
		return errorReply(err)
	}
	return append(reply, document("ok", 1.0)...)
}

// catchUp takes the result of a transaction that has ended. For an outdatedError, it finishes the
// build that the write is waiting for. It reports whether a new transaction may succeed.
func (s *server) catchUp(ctx context.Context, result error) (again bool, _ error) {
	outdated, isOutdated := errors.AsType[*outdatedError](result)
	if isOutdated {
		if err := s.build(ctx, outdated.unbuilt); err != nil && translate(err).code != duplicateKey {
			return false, err
		}
	}
	return isOutdated, result
}

// run checks a command's general fields and calls its handler.
func (r *request) run(command bson.D) bson.D {
	r.arguments, r.name = newArguments(command), command[0].Key
	r.db = optional(r.arguments, "$db", "")
	r.fail(checkGeneralFields(command))
	if field(command, "txnNumber") != (missing{}) {
		r.owner = r.txn
	}
	run := dataCommands[r.name]
	switch {
	case localCommands[r.name] != nil:
		run = localCommands[r.name]
	case run == nil:
		r.fail(commandNotFound.errorf("no such command: '%.100s'", r.name))
	case !isName(r.db) || strings.Contains(r.db, "."):
		r.fail(invalidNamespace.errorf("invalid database name: %.100q", r.db))
	}
	if r.err != nil {
		return nil
	}
	r.ignore(generalFields...)
	return run(r)
}

// isName reports whether name is a valid database or collection name. A zero byte would terminate
// the name in a key.
func isName(name string) bool {
	return name != "" && len(name) < 256 && utf8.ValidString(name) && !strings.ContainsAny(name, "\x00$")
}

// hello tells a driver what kind of server this is. The front claims to be a single server, because
// a replica set member would have to support retryable writes.
func hello(*request) bson.D {
	return document(
		"helloOk", true,
		"isWritablePrimary", true,
		"ismaster", true,
		"minWireVersion", 0,
		"maxWireVersion", 21, // MongoDB 7.0's protocol version
		"maxBsonObjectSize", maxDocumentBytes,
		"maxMessageSizeBytes", maxMessageBytes,
		"maxWriteBatchSize", 1000, // so that a batch and its index entries usually fit in a transaction
		"logicalSessionTimeoutMinutes", int(sessionTTL.Minutes()),
		"localTime", time.Now(),
	)
}

func buildInfo(*request) bson.D {
	return document("version", "7.0.0", "versionArray", bson.A{7, 0, 0, 0}, "modules", bson.A{})
}

// arguments holds the unread fields of a command or statement. Reading a field removes it, and the
// first invalid field sets err, so a handler reads all the fields it knows about and then calls
// check once.
type arguments struct {
	left bson.D
	err  error
}

func newArguments(doc bson.D) *arguments { return &arguments{left: slices.Clone(doc)} }

// fail records err, unless there was an earlier error. A nil err has no effect.
func (a *arguments) fail(err error) { a.err = cmp.Or(a.err, err) }

// take removes a field and returns its value, or missing{} if there is no such field.
func (a *arguments) take(name string) any {
	value := field(a.left, name)
	a.left = withoutField(a.left, name)
	return value
}

// ignore removes fields without reading them so that check doesn't reject them.
func (a *arguments) ignore(names ...string) {
	a.left = slices.DeleteFunc(a.left, func(e bson.E) bool { return slices.Contains(names, e.Key) })
}

// check returns the first error, or rejects any unread field.
func (a *arguments) check() error {
	if len(a.left) > 0 {
		a.fail(notImplemented.errorf("the field '%.100s' is unknown or not supported", a.left[0].Key))
	}
	return a.err
}

// optional takes a field of type T, or returns fallback if the field is missing.
func optional[T any](a *arguments, name string, fallback T) T {
	if field(a.left, name) == (missing{}) {
		return fallback
	}
	return required[T](a, name)
}

// required takes a field of type T. It records an error if the field is missing or has a different
// type.
func required[T any](a *arguments, name string) T {
	value, valid := a.take(name).(T)
	if !valid {
		a.fail(typeMismatch.errorf("the field '%s' is missing or has an incorrect or unsupported type", name))
	}
	return value
}

// count returns a field that must be a non-negative whole number.
func (a *arguments) count(name string, fallback int64) int64 {
	value := a.take(name)
	if value == (missing{}) {
		return fallback
	}
	n, whole := wholeNumber(value)
	if !whole || n < 0 {
		a.fail(badValue.errorf("the field '%s' must be a non-negative integer", name))
	}
	return n
}

// collection returns the collection named by a field.
func (r *request) collection(fieldName string) collection {
	name := required[string](r.arguments, fieldName)
	if !isName(name) {
		r.fail(invalidNamespace.errorf("invalid collection name: %.100q", name))
	}
	return collection(keyPrefix + r.db + "\x00" + name + "\x00")
}
