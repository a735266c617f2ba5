// Warnings. The last packet of a reply says how many there are, but the driver drops that number.
// Asking after every statement won't do: SHOW WARNINGS changes what ROW_COUNT() and others return.
// So a session watches its connection.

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

const headerBytes, keptBytes = 4, 32

func (p *lastPacket) receive(data []byte) {
	for _, b := range data {
		inHeader := p.left == 0
		if inHeader && len(p.start) >= headerBytes {
			p.start = p.start[:0]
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

// hasWarnings reports whether the packet, which must end a reply without an error, counts warnings.
func (p *lastPacket) hasWarnings() bool {
	var payload [keptBytes]byte
	n := copy(payload[:], p.start[min(headerBytes, len(p.start)):])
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

// lastPacketKey gives dial the lastPacket that the new connection is to fill.
type lastPacketKey struct{}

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

type watchedConn struct {
	net.Conn
	last *lastPacket
}

func (c watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.last.receive(b[:n])
	return n, err
}

// showsWarnings matches the statements that keep the warnings of the one before.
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
		text += fmt.Sprintf("%s %s: %s\n", row[0], row[1], row[2])
	}
	return text, err
}
