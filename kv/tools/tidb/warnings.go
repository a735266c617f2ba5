// The warnings of a statement. The last packet of a reply says how many there are, but the MySQL
// driver drops that number. A session can't simply send SHOW WARNINGS after every statement,
// because that changes what ROW_COUNT() and other functions return. So a session watches the bytes
// on its connection, and sends SHOW WARNINGS only if the last packet counts warnings.

package tidb

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"regexp"
)

// lastPacket has the beginning of the last packet that a connection has received.
type lastPacket struct {
	start []byte // its header, which has the length, and the first bytes of its payload
	left  int    // the bytes of its payload that are still to come
}

// A packet begins with a header of headerBytes: three bytes for the length of the payload, and a
// sequence number. lastPacket keeps the first keptBytes of a packet.
const headerBytes, keptBytes = 4, 32

// receive takes the next bytes of the connection. data may begin and end anywhere in a packet.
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

// hasWarnings reports whether the packet's count of warnings is above 0. The packet must be the
// last one of a successful reply.
func (p *lastPacket) hasWarnings() bool {
	var payload [keptBytes]byte
	payloadStart := min(headerBytes, len(p.start))
	n := copy(payload[:], p.start[payloadStart:])
	const (
		eofBytes    = 5 // the length of an EOF packet, the old form of the end of rows
		statusBytes = 2
	)
	at := 1 // after the kind of packet
	// An EOF packet has the count here. An OK packet has three other fields first.
	if n != eofBytes {
		at += integerBytes(payload[at]) // the affected rows
		at += integerBytes(payload[at]) // the last inserted id
		at += statusBytes
	}
	return binary.LittleEndian.Uint16(payload[at:]) > 0
}

// integerBytes returns the size of a length-encoded integer of MySQL, given its first byte.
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

// lastPacketKey is the key of a context value: the *lastPacket that a new connection must fill.
type lastPacketKey struct{}

// dial connects for the MySQL driver. It returns a watchedConn if ctx has a lastPacketKey.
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

// watchedConn is a connection that passes all bytes that it reads to a lastPacket.
type watchedConn struct {
	net.Conn
	last *lastPacket
}

func (c watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.last.receive(b[:n])
	return n, err
}

// showsWarnings matches SHOW WARNINGS, SHOW ERRORS, and their forms with COUNT(*). These statements
// have no warnings of their own: they keep the previous statement's warnings.
var showsWarnings = regexp.MustCompile(`(?i)^show\s+(count\s*\(\s*\*\s*\)\s*)?(warnings|errors)\b`)

// warnings returns the first warnings of a statement that has just succeeded, a line for each.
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
