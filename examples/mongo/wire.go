// MongoDB's wire protocol. Numbers are little-endian, and a length includes its own four bytes.
//
//	message    length, request id, id being answered, opcode, then one of:
//	OP_MSG     flags, sections, optional checksum
//	OP_QUERY   flags, collection, skip, limit, the command
//
// Each OP_MSG section begins with a byte that gives its kind:
//
//	kind 0     the command
//	kind 1     length, name, documents. The documents become the command's array of that name.
//
// Drivers use OP_QUERY only for their first hello. The response is an OP_REPLY.

package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/wiremessage"
)

const (
	opReply = 1
	opQuery = 2004
	opMsg   = 2013

	flagChecksum   = 1 << 0
	flagMoreToCome = 1 << 1 // the client doesn't want a reply

	headerBytes      = 16
	maxMessageBytes  = 48_000_000
	maxDocumentBytes = 6_000_000 // must fit in a value in the cluster
	maxDepth         = 100       // nesting limit for stored documents, as in MongoDB; commands may nest twice as deep
)

var (
	little       = binary.LittleEndian
	errMalformed = invalidBSON.errorf("the message is malformed")
)

// ServeConn implements front.Server. It stops at an invalid header, because it can no longer tell
// where the next message starts.
func (s *server) ServeConn(ctx context.Context, conn net.Conn) {
	header := make([]byte, headerBytes)
	for {
		if _, err := io.ReadFull(conn, header); err != nil {
			return
		}
		messageLength, id, _, opcode, _, _ := wiremessage.ReadHeader(header)
		length := int64(messageLength) - headerBytes // the length of the body
		hasFlags := length >= 4
		knownOpcode := opcode == opMsg || opcode == opQuery
		if !hasFlags || !knownOpcode {
			return
		}

		// Read only enough of an oversized message for parseMessage to reject it, and skip the
		// rest.
		body, err := io.ReadAll(io.LimitReader(conn, min(length, maxMessageBytes+1)))
		if err != nil {
			return
		}
		if _, err := io.CopyN(io.Discard, conn, length-int64(len(body))); err != nil {
			return
		}

		var reply bson.D
		if command, err := parseMessage(opcode, body); err != nil {
			s.abortRejected(ctx, findCommand(opcode, body))
			reply = errorReply(err)
		} else {
			reply = s.handle(ctx, command)
		}
		wantsNoReply := opcode == opMsg && little.Uint32(body)&flagMoreToCome != 0
		if wantsNoReply {
			continue
		}
		if _, err := conn.Write(encodeReply(opcode, id, reply)); err != nil {
			return
		}
	}
}

// encodeReply returns the complete reply message for a request with the given opcode and id.
func encodeReply(opcode wiremessage.OpCode, requestID int32, reply bson.D) []byte {
	doc, err := bson.Marshal(reply)
	if err != nil {
		return encodeReply(opcode, requestID, errorReply(invalidBSON.errorf("encode the reply: %v", err)))
	}
	body := append(make([]byte, 5), doc...) // OP_MSG: no flags (4 bytes), and a section of kind 0
	if opcode == opQuery {
		// OP_REPLY: 16 zero bytes for flags, cursor and offset, then the number of documents.
		opcode, body = opReply, append(little.AppendUint32(make([]byte, 16), 1), doc...)
	}
	const ownID = 0 // nothing responds to a reply
	length := int32(headerBytes + len(body))
	return append(wiremessage.AppendHeader(nil, length, ownID, requestID, opcode), body...)
}

// parseMessage returns the command in a message. body is everything after the header and must
// contain at least the 4 flag bytes.
func parseMessage(opcode wiremessage.OpCode, body []byte) (command bson.D, err error) {
	flags, rest := little.Uint32(body), body[4:]
	switch {
	case len(body) > maxMessageBytes:
		return nil, objectTooLarge.errorf("the message exceeds %d bytes", maxMessageBytes)
	case opcode == opQuery:
		command, _, err = cutDocument(findCommand(opcode, body))
		return command, err
	case flags&0xffff&^(flagChecksum|flagMoreToCome) != 0:
		// A receiver must reject a message with an unknown flag in the low 16 bits.
		return nil, errMalformed
	case flags&flagChecksum != 0:
		// Drop the 4-byte checksum without verifying it, since TCP has its own.
		rest = rest[:max(len(rest)-4, 0)]
	}

	// Read the sections: exactly one command and any number of arrays.
	var arrays bson.D
	for len(rest) > 0 && err == nil {
		switch kind := rest[0]; {
		case kind == 0 && command == nil:
			command, rest, err = cutDocument(rest[1:])
		case kind == 1:
			var array bson.E
			array, rest, err = cutArray(rest[1:])
			arrays = append(arrays, array)
		default:
			err = errMalformed
		}
	}
	if err == nil && len(command) == 0 {
		err = errMalformed
	}
	return append(command, arrays...), err
}

// findCommand returns the bytes of a message from the start of its command, without checking them.
// The result is empty if there is no command. It takes the same arguments as parseMessage.
func findCommand(opcode wiremessage.OpCode, body []byte) bson.Raw {
	rest := body[4:]
	if opcode == opQuery {
		_, rest, _ = bytes.Cut(rest, []byte{0}) // the collection; 8 bytes for skip and limit follow
		return rest[min(8, len(rest)):]
	}
	for len(rest) > 0 && rest[0] != 0 { // skip the arrays that precede the command
		var err error
		if _, rest, err = cutSized(rest[1:]); err != nil {
			return nil
		}
	}
	return rest[min(1, len(rest)):]
}

// cutSized splits b after its first part, a length-prefixed document or section.
func cutSized(b []byte) (part, rest []byte, err error) {
	const minBytes = 5 // the length and a trailing zero
	part, rest, complete := bsoncore.ReadDocument(b)
	if !complete || len(part) < minBytes {
		return nil, nil, errMalformed
	}
	return part, rest, nil
}

// cutArray decodes the kind 1 section at the start of b. It returns the section as a command field,
// along with the remaining bytes.
func cutArray(b []byte) (array bson.E, rest []byte, err error) {
	section, rest, err := cutSized(b)
	if err != nil {
		return bson.E{}, nil, err
	}
	name, section, _ := bytes.Cut(section[4:], []byte{0}) // the zero-terminated name follows the length
	docs := bson.A{}
	for len(section) > 0 && err == nil {
		var doc bson.D
		doc, section, err = cutDocument(section)
		docs = append(docs, doc)
	}
	return bson.E{Key: string(name), Value: docs}, rest, err
}

// cutDocument checks and decodes the document at the start of b, and also returns the remaining
// bytes.
func cutDocument(b []byte) (doc bson.D, rest []byte, err error) {
	raw, rest, err := cutSized(b)
	if err != nil {
		return nil, nil, err
	}
	if err := checkDocument(raw, 2*maxDepth); err != nil {
		return nil, nil, err
	}
	doc = bson.D{}
	if bson.Unmarshal(raw, &doc) != nil {
		return nil, nil, errMalformed
	}
	return doc, rest, nil
}

// checkDocument rejects types that sortKey doesn't support and nesting that would overflow the
// stack.
func checkDocument(raw bson.Raw, depth int) error {
	if depth == 0 {
		return badValue.errorf("the document is nested too deeply")
	}
	// Values accepts a document without its terminating zero. The decoder would then nest the
	// elements that follow inside that document.
	if raw.Validate() != nil {
		return errMalformed
	}
	values, err := raw.Values()
	if err != nil {
		return errMalformed
	}
	for _, v := range values {
		switch v.Type {
		case bson.TypeEmbeddedDocument, bson.TypeArray:
			if err := checkDocument(v.Value, depth-1); err != nil {
				return err
			}
		case bson.TypeBinary:
			// This subtype has a second length. If the two disagree, the decoder reads the data as
			// more elements, which nothing has checked.
			if subtype := v.Value[4]; subtype == bson.TypeBinaryBinaryOld { // it follows the first length
				return notImplemented.errorf("binary values of the deprecated subtype %d are not supported", subtype)
			}
		case bson.TypeNull, bson.TypeInt32, bson.TypeInt64, bson.TypeDouble, bson.TypeString,
			bson.TypeObjectID, bson.TypeBoolean, bson.TypeDateTime, bson.TypeTimestamp, bson.TypeRegex:
		default:
			return notImplemented.errorf("values of type %v are not supported", v.Type)
		}
	}
	return nil
}
