// These tests run the benchmark as a correctness test. To run more operations:
//
//	go test ./ycsb -operations 100000

package main

import (
	"context"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/pingcap/log"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

// runTimeout is many times longer than a run, so that it isn't exceeded on a busy machine.
const runTimeout = 6 * time.Minute

var operations = flag.Int("operations", 10_000, "operations of each workload on pebble; a tenth of it for E")

func TestWorkloadsOnAHundredThousandRecords(t *testing.T) {
	for _, api := range []string{"raw", "txn"} {
		t.Run(api, func(t *testing.T) {
			s := settings{
				api:        api,
				engine:     "pebble",
				stores:     1,
				records:    100_000,
				operations: *operations,
				threads:    64,
				workloads:  "abcdef",
			}
			if testing.Short() {
				s.records, s.operations = 2000, 2000
			}
			runWorkloads(t, s)
		})
	}
}

func TestWorkloadsOnBadger(t *testing.T) {
	runWorkloads(t, settings{
		api:        "raw",
		engine:     "badger",
		stores:     1,
		records:    10_000,
		operations: 2000,
		threads:    32,
		workloads:  "abcdef",
	})
}

func TestWorkloadsOnThreeStores(t *testing.T) {
	runWorkloads(t, settings{
		api:        "raw",
		engine:     "pebble",
		stores:     3,
		records:    5000,
		operations: 2000,
		threads:    32,
		workloads:  "abcdef",
	})
}

func TestRawAndTransactionalWorkloadsShareACluster(t *testing.T) {
	runWorkloads(t, settings{
		api:        "raw,txn",
		stores:     3,
		records:    5000,
		operations: 2000,
		threads:    16,
		workloads:  "abcdef",
	})
}

func runWorkloads(t *testing.T, s settings) {
	t.Helper()
	log.ReplaceGlobals(zap.NewNop(), &log.ZapProperties{Level: zap.NewAtomicLevel()}) // discards the client's log
	ctx, cancel := context.WithTimeout(t.Context(), runTimeout)
	defer cancel()
	require.NoError(t, run(ctx, s, os.Stdout))
}
