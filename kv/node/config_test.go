// Tests of Config and of the errors that Start returns.

package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each case modifies a valid configuration that listens on 127.0.0.1. Start must fail before
// creating the data directory, with an error that contains the case's second string.
func TestConfigThatCannotWorkIsRefused(t *testing.T) {
	for _, c := range []struct {
		name, says string
		change     func(*Config)
	}{
		{"no directory", "--data-dir", func(c *Config) { c.DataDir = "" }},
		{"unknown engine", "use one of pebble, badger", func(c *Config) { c.Engine = "rocks" }},
		{"badger in a cluster", "use pebble", func(c *Config) {
			c.Engine = "badger"
			c.Schedulers = []string{"a:1"}
		}},
		{"negative interval", "--sweep-interval", func(c *Config) { c.SweepInterval = -time.Minute }},
		{"short tick", "use 1ms to 10s", func(c *Config) { c.TickInterval = time.Nanosecond }},
		{"parts larger than regions", "--region-split-size", func(c *Config) {
			c.RegionMaxSize = 10
			c.RegionSplitSize = 11
		}},
		{"address without port", "--addr \"localhost\": use HOST:PORT", func(c *Config) { c.Addr = "localhost" }},
		{"all interfaces", "--addr 0.0.0.0:0: clients can't dial 0.0.0.0; set --advertise-host",
			func(c *Config) { c.Addr = "0.0.0.0:0" }},
		{"all interfaces, IPv6", "set --advertise-host", func(c *Config) { c.StatusAddr = "[::]:0" }},
		{"no host", "set --advertise-host", func(c *Config) { c.SchedulerAddr = ":0" }},
		{"advertised port", "--advertise-host me:80", func(c *Config) { c.AdvertiseHost = "me:80" }},
		{"advertised address of all interfaces", "clients can't dial ::", func(c *Config) { c.AdvertiseHost = "::" }},
		{"advertised loopback", "other machines can't reach kv1:", func(c *Config) { c.AdvertiseHost = "kv1" }},
		{"status on loopback", "--status-addr 127.0.0.1:0 listens on", func(c *Config) {
			c.Addr = "0.0.0.0:0"
			c.AdvertiseHost = "kv1"
		}},
		{"scheduler on another machine", "can't reach this store at 127.0.0.1", func(c *Config) {
			c.Schedulers = []string{"10.0.0.1:2379"}
		}},
		{"directory in a bucket", "not a directory on this machine", func(c *Config) {
			c.DataDir = "s3://bucket/data"
		}},
		{"scheduler without port", "use HOST:PORT", func(c *Config) { c.Schedulers = []string{"nonsense"} }},
		{"scheduler with a named port", `port "http"`, func(c *Config) { c.Schedulers = []string{"a:http"} }},
		{"scheduler with port 0", `port "0"`, func(c *Config) { c.Schedulers = []string{"a:0"} }},
		{"scheduler on all interfaces", "clients can't dial 0.0.0.0", func(c *Config) {
			c.Schedulers = []string{"a:1", "0.0.0.0:1"}
		}},
		{"scheduler as a URL", "is not a", func(c *Config) { c.Schedulers = []string{"http://a:1"} }},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := config(t)
			c.change(&cfg)
			_, err := Start(step(t), cfg)
			assert.ErrorContains(t, err, c.says)
			assert.NoDirExists(t, cfg.DataDir)
		})
	}
}

func TestAdvertisedHostReplacesThatOfTheAddresses(t *testing.T) {
	cfg := config(t)
	cfg.Addr = "0.0.0.0:0"
	cfg.AdvertiseHost = "localhost"
	n := start(t, cfg)
	assert.Regexp(t, `^localhost:\d+$`, n.Addr())
	assert.NoError(t, connect(t, n.SchedulerAddr()).Put(step(t), []byte("k"), []byte("v")))
}

func TestOtherAddressesFollowTheHostOfTheFirst(t *testing.T) {
	cfg := Config{Addr: "0.0.0.0:20160"}.withDefaults()
	assert.Equal(t, "0.0.0.0:20180", cfg.StatusAddr)
	assert.Equal(t, "0.0.0.0:2379", cfg.SchedulerAddr)
}

// The data directory is a freshly formatted volume that contains only lost+found. Start is
// cancelled before it can reach a scheduler. It must remove the files it created and nothing else.
func TestFailedStartLeavesANewVolumeAsItWas(t *testing.T) {
	cfg := config(t)
	cfg.Schedulers = []string{"127.0.0.1:1"}
	require.NoError(t, os.MkdirAll(filepath.Join(cfg.DataDir, "lost+found"), 0o700))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := Start(ctx, cfg)
	require.ErrorContains(t, err, "context canceled")
	left, _ := filepath.Glob(filepath.Join(cfg.DataDir, "*"))
	assert.Equal(t, []string{filepath.Join(cfg.DataDir, "lost+found")}, left)
}

func TestFullDiskAtTheStartSaysWhatToDo(t *testing.T) {
	full := &os.PathError{Op: "write", Path: "data/raft/x", Err: syscall.ENOSPC}
	for _, c := range []struct {
		err  error
		want string
	}{
		{fmt.Errorf("open data/raft: %w", full),
			"open data/raft: write data/raft/x: no space left on device: free up disk space and restart"},
		{errors.New("a port is taken"), "a port is taken"},
	} {
		assert.EqualError(t, adviseFullDisk(c.err), c.want)
	}
}
