// MongoDB errors. Drivers act on their codes and labels.

package main

import (
	"errors"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

// code is a numeric MongoDB error code.
type code int32

const (
	internalError         code = 1
	badValue              code = 2
	failedToParse         code = 9
	typeMismatch          code = 14
	illegalOperation      code = 20
	invalidBSON           code = 22
	indexNotFound         code = 27
	pathNotViable         code = 28
	conflictingUpdate     code = 40
	cursorNotFound        code = 43
	namespaceExists       code = 48
	maxTimeExpired        code = 50
	dollarPrefixedField   code = 52
	invalidIDField        code = 53
	notSingleValueField   code = 54
	emptyFieldName        code = 56
	commandNotFound       code = 59
	immutableField        code = 66
	cannotCreateIndex     code = 67
	invalidOptions        code = 72
	invalidNamespace      code = 73
	indexKeySpecsConflict code = 86
	writeConflict         code = 112
	exceededMemoryLimit   code = 146
	transactionTooOld     code = 225
	notImplemented        code = 238
	noSuchTransaction     code = 251
	transactionEnded      code = 256
	notInTransaction      code = 263
	objectTooLarge        code = 10334
	duplicateKey          code = 11000
)

// Labels tell a driver what it may retry.
const (
	labelTransient = "TransientTransactionError"      // the whole transaction
	labelUnknown   = "UnknownTransactionCommitResult" // only the commit
)

// commandError is an error as a driver receives it. label may be empty.
type commandError struct {
	code    code
	message string
	label   string
	details bson.D // more fields for the reply
}

func (e *commandError) Error() string { return e.message }

func (c code) errorf(format string, args ...any) *commandError {
	return &commandError{code: c, message: fmt.Sprintf(format, args...)}
}

func (e *commandError) withLabel(label string) *commandError {
	return &commandError{e.code, e.message, label, e.details}
}

// translate converts an error from the front or the TinyKV client to a MongoDB error.
func translate(err error) *commandError {
	var known *commandError
	switch {
	case errors.As(err, &known):
		return known
	case errors.Is(err, client.ErrUndetermined):
		// A driver retries a commit whose error has labelUnknown, unless the code is
		// maxTimeExpired. Use that code, because a retry would only get the same result.
		return maxTimeExpired.errorf("read the data before retrying: %v", err).withLabel(labelUnknown)
	case client.IsConflict(err), errors.As(err, new(*outdatedError)):
		return writeConflict.errorf("%v", err).withLabel(labelTransient)
	case errors.Is(err, client.ErrRefused), errors.Is(err, client.ErrTxnTooLarge):
		return badValue.errorf("nothing was written: %v", err)
	}
	return internalError.errorf("nothing was written: %v", err).withLabel(labelTransient)
}

func errorReply(err error) bson.D {
	e := translate(err)
	reply := append(document("ok", 0.0, "errmsg", e.message, "code", e.code), e.details...)
	if e.label != "" {
		reply = append(reply, document("errorLabels", bson.A{e.label})...)
	}
	return reply
}

// document builds a document from alternating names and values: document("a", 1, "b", 2) is {a: 1,
// b: 2}.
func document(pairs ...any) bson.D {
	doc := bson.D{}
	for i := 0; i < len(pairs); i += 2 {
		doc = append(doc, bson.E{Key: pairs[i].(string), Value: pairs[i+1]})
	}
	return doc
}
