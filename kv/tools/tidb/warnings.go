// Statement warnings. The last packet of a reply says how many there are, but the MySQL driver
// discards that count. A session can't simply send SHOW WARNINGS after every statement, because
// that changes what ROW_COUNT() and other functions return. Instead, it watches the bytes on its
// connection and sends SHOW WARNINGS only if the last packet reports warnings.

package tidb

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"regexp"
)

// lastPacket holds the beginning of the last packet received on a connection.
type lastPacket struct {
	start []byte // its header, which holds the length, and the first bytes of its payload
	left  int    // the number of payload bytes still to come
}

// A packet begins with a header of size headerBytes: a three-byte payload length and a sequence
// number. lastPacket keeps the first keptBytes of a packet.
const headerBytes, keptBytes = 4, 32

// receive consumes the next bytes from the connection. data may begin and end anywhere in a packet.
func (p *lastPacket) receive(data []byte) {
	for _, b := range data {
		inHeader := p.left == 0
		if inHeader && len(p.start) >= headerBytes {
			p.start = p.start[:0] // the previous packet is complete, and b begins a new one
		}
		if len(p.start) < keptBytes {
			p.start = append(p.start, b)
		}
		if !inHeader {
			p.left--
		} else if len(p.start) == headerBytes {
			p.left = int(binary.LittleEndian.Uint32(p.start) & 0xffffff) // the fourth byte is a sequence number
		}
	}
}

// hasWarnings reports whether the packet's warning count is above 0. The packet must be the last
// one in a successful reply.
func (p *lastPacket) hasWarnings() bool {
	var payload [keptBytes]byte
	payloadStart := min(headerBytes, len(p.start))
	n := copy(payload[:], p.start[payloadStart:])
	const (
		eofBytes    = 5 // the length of an EOF packet, the old end-of-rows marker
		statusBytes = 2
	)
	at := 1 // skip the packet type
	// An EOF packet has the count here. An OK packet has three other fields first.
	if n != eofBytes {
		at += integerBytes(payload[at]) // the affected rows
		at += integerBytes(payload[at]) // the last inserted id
		at += statusBytes
	}
	return binary.LittleEndian.Uint16(payload[at:]) > 0
}

// integerBytes returns the size of a MySQL length-encoded integer, given its first byte.
func integerBytes(first byte) int {
	switch first {
	case 0xfc:
		return 3
	case 0xfd:
		return 4
	case 0xfe:
		return 9
	}
	return 1
}

// lastPacketKey is the context key for the *lastPacket that a new connection must fill.
type lastPacketKey struct{}

// dial opens a connection for the MySQL driver. It returns a watchedConn if ctx has a
// lastPacketKey.
func dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	if last, watched := ctx.Value(lastPacketKey{}).(*lastPacket); watched {
		*last = lastPacket{}
		return watchedConn{conn, last}, nil
	}
	return conn, nil
}

// watchedConn is a connection that passes every byte it reads to a lastPacket.
type watchedConn struct {
	net.Conn
	last *lastPacket
}

func (c watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.last.receive(b[:n])
	return n, err
}

// showsWarnings matches SHOW WARNINGS, SHOW ERRORS and their COUNT(*) forms. These statements have
// no warnings of their own: they keep those of the previous statement.
var showsWarnings = regexp.MustCompile(`(?i)^show\s+(count\s*\(\s*\*\s*\)\s*)?(warnings|errors)\b`)

// warnings returns the first few warnings from a statement that has just succeeded, one per line.
func (s *session) warnings(ctx context.Context, st statement) (text string, _ error) {
	if !s.last.hasWarnings() || showsWarnings.MatchString(st.text) {
		return "", nil
	}
	rows, err := s.conn.QueryContext(ctx, "SHOW WARNINGS")
	if err != nil {
		return "", err
	}
	defer rows.Close()
	t, err := readTable(rows)
	const shown = 10
	for i, row := range t[1:] {
		if i == shown {
			return fmt.Sprintf("%sand %d more: SHOW WARNINGS lists them\n", text, len(t)-1-shown), err
		}
		// The columns are the level, the code and the message.
		text += fmt.Sprintf("%s %s: %s\n", row[0], row[1], row[2])
	}
	return text, err
}
