// These tests run in virtual time, so their timings are exact.

package delay

import (
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
)

const roundTrip = 20 * time.Millisecond

// onePipe is a listener that accepts one end of a pipe.
type onePipe struct {
	net.Listener
	end net.Conn
}

func (p onePipe) Accept() (net.Conn, error) { return p.end, nil }

// withConnection runs a test on a delayed connection. It then closes only the server's end, which
// must make all goroutines exit.
func withConnection(t *testing.T, test func(t *testing.T, client, server net.Conn)) {
	virtualtime.Test(t, func(t *testing.T) {
		client, socket := net.Pipe()
		server, err := Listener(onePipe{end: socket}, roundTrip).Accept()
		require.NoError(t, err)
		test(t, client, server)
		require.NoError(t, server.Close())
		time.Sleep(2 * linger)
	})
}

func send(t *testing.T, c net.Conn, texts ...string) {
	for _, text := range texts {
		_, err := io.WriteString(c, text)
		require.NoError(t, err)
	}
}

func TestSeveralWritesShareOneRoundTrip(t *testing.T) {
	withConnection(t, func(t *testing.T, client, server net.Conn) {
		began := time.Now()
		send(t, client, "a", "b", "c")
		_, err := io.CopyN(server, server, 3)
		require.NoError(t, err)
		assert.Equal(t, roundTrip/2, time.Since(began))

		echo, err := io.ReadAll(io.LimitReader(client, 3))
		require.NoError(t, err)
		assert.Equal(t, "abc", string(echo))
		assert.Equal(t, roundTrip, time.Since(began))
	})
}

func TestBytesArriveBeforeTheEnd(t *testing.T) {
	withConnection(t, func(t *testing.T, client, server net.Conn) {
		send(t, server, "last ", "words")
		require.NoError(t, server.Close())
		all, err := io.ReadAll(client)
		require.NoError(t, err)
		assert.Equal(t, "last words", string(all))
	})
}

func TestClientThatNeverReadsLosesItsConnection(t *testing.T) {
	withConnection(t, func(t *testing.T, client, server net.Conn) {
		send(t, server, "unread")
		require.NoError(t, server.Close())
		time.Sleep(linger + roundTrip)
		_, err := client.Read(make([]byte, 1))
		assert.ErrorIs(t, err, io.EOF)
	})
}

func TestDeadlineEndsARead(t *testing.T) {
	withConnection(t, func(t *testing.T, client, server net.Conn) {
		send(t, client, "late")
		require.NoError(t, server.SetDeadline(time.Now().Add(roundTrip/4)))
		_, err := server.Read(make([]byte, 1))
		assert.ErrorIs(t, err, os.ErrDeadlineExceeded)
	})
}

func TestSyncsVaryAroundTheMean(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		const mean = 10 * time.Millisecond
		f, err := FS(vfs.NewMem(), mean).OpenReadWrite("log", vfs.WriteCategoryUnspecified)
		require.NoError(t, err)
		defer f.Close()
		var times []time.Duration
		for _, sync := range slices.Repeat([]func() error{f.Sync, f.SyncData}, 500) {
			began := time.Now()
			require.NoError(t, sync())
			times = append(times, time.Since(began))
		}
		assert.InEpsilon(t, mean/2, slices.Min(times), 0.1)
		assert.InEpsilon(t, mean*3/2, slices.Max(times), 0.1)
	})
}

func TestNoDelayWrapsNothing(t *testing.T) {
	lis, fs := new(onePipe), vfs.NewMem()
	assert.Same(t, lis, Listener(lis, 0))
	assert.Same(t, fs, FS(fs, 0))
}
