// Data that a release has written must open in every later release.

package main

import (
	"compress/gzip"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"tinykv/examples/internal/testcluster"
	"tinykv/internal/sys/launcher"
	"tinykv/kv/client"
)

// beFront is an environment variable. If it is set, the test binary runs main instead of the tests.
const beFront = "TINYKV_TEST_MONGO_FRONT"

func TestMain(m *testing.M) {
	if os.Getenv(beFront) != "" {
		main()
		return
	}
	m.Run()
}

// launchFront starts a front in its own process so that a test can kill it.
func launchFront(t *testing.T, cluster testcluster.Cluster, flags ...string) *launcher.Process {
	process, err := launcher.Start(launcher.Program{Env: []string{beFront + "=1"}}, filepath.Join(t.TempDir(), "log"),
		append(flags, "-scheduler", cluster.SchedulerAddr(), "-addr", "127.0.0.1:0")...)
	require.NoError(t, err)
	t.Cleanup(process.Kill)
	return process
}

// startFrontProcess is like launchFront, but waits for the front and returns its address.
func startFrontProcess(t *testing.T, cluster testcluster.Cluster, flags ...string) (*launcher.Process, string) {
	process := launchFront(t, cluster, flags...)
	ready, err := process.AwaitReady(t.Context())
	require.NoError(t, err)
	return process, ready["addr"]
}

// loadReleased starts a store with the pairs in a file from ../testdata/released/write.sh.
func loadReleased(t *testing.T, name string) testcluster.Cluster {
	file, err := os.Open("../testdata/released/" + name + ".gz")
	require.NoError(t, err)
	defer file.Close()
	cluster := testcluster.Start(t, 1)
	shell := exec.CommandContext(t.Context(), testcluster.Program(t), "shell", "--scheduler", cluster.SchedulerAddr())
	shell.Stdin, err = gzip.NewReader(file)
	require.NoError(t, err)
	output, err := shell.CombinedOutput()
	require.NoError(t, err, "%s", output)
	return cluster
}

func storeVersion(t *testing.T, cluster testcluster.Cluster, version int) {
	require.NoError(t, cluster.Client.Run(t.Context(), func(txn *client.Txn) error {
		return txn.Set([]byte("mongo/\xffversion"), []byte(fmt.Sprint(version)))
	}))
}

func TestFrontRefusesANewerLayout(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	running, _ := startFrontProcess(t, cluster)
	storeVersion(t, cluster, layoutVersion+1)
	for _, process := range []*launcher.Process{running, launchFront(t, cluster, "-rebuild")} {
		ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
		defer cancel()
		status, err := process.Wait(ctx)
		require.NoError(t, err)
		assert.Equal(t, 1, status)
		assert.Contains(t, process.LastLine(), "run the release that wrote it")
	}
}

// openReleased starts a front on released data. It returns the front's database, and a second front
// that runs in the test's process.
func openReleased(t *testing.T, name string) (*mongo.Database, *server) {
	cluster := loadReleased(t, name)
	_, addr := startFrontProcess(t, cluster)
	return connect(t, addr).Database("test"), newServer(cluster.Client)
}

func TestReleasedDataOpensWhole(t *testing.T) {
	for name, entries := range map[string]int{"mongo-1.0.0": 0, "mongo-1.1.0": 20 + 3*20} {
		t.Run(name, func(t *testing.T) {
			_, s := openReleased(t, name)
			var want bson.A
			for i := range int32(20) {
				want = append(want, document("_id", i, "email", fmt.Sprint("user", i), "team", i%2,
					"tags", bson.A{i, int32(-1)}))
			}
			assert.Equal(t, want, field(mustRun(t, s, document("find", "c")), "docs"))
			assert.Equal(t, 10, countWhere(t, s, "team", 1, "tags", -1))
			assert.Equal(t, entries, countKeys(t, s, orderedEntries))
		})
	}
}

func TestReleasedIndexesKeepTheirSpecifications(t *testing.T) {
	_, s := openReleased(t, "mongo-1.1.0")
	specs := field(mustRun(t, s, document("listIndexes", "c")), "docs").(bson.A)
	require.Len(t, specs, 3)
	assert.Equal(t, document("unique", true, "name", "email_1", "key", byEmail), specs[1])
	assertDuplicate(t, run(t, s, "test", insertOf("email", "user7")))
}

// Release 1.1.0 recorded this unique TTL index as unsupported, so it has no entries.
func TestUpgradeBuildsAnIndexThatWasUnsupported(t *testing.T) {
	db, s := openReleased(t, "mongo-1.1.0")
	sweepAll(t, s)
	assert.Equal(t, 1, countAll(t, db.Collection("tokens")))
	_, err := db.Collection("tokens").InsertOne(t.Context(), document("at", bson.DateTime(4e12)))
	assert.True(t, mongo.IsDuplicateKeyError(err), "%v", err)
}

// Release 1.0.0 has inserted user20, renamed user1 and deleted user2 without changing any entries.
func assertRepaired(t *testing.T, s *server) {
	assert.Equal(t, 10, countWhere(t, s, "team", 0))
	for _, email := range []string{"user20", "renamed"} {
		assert.Equal(t, 1, countWhere(t, s, "email", email))
		assertDuplicate(t, run(t, s, "test", insertOf("email", email)))
	}
	mustRun(t, s, insertOf("email", "user1"))
	mustRun(t, s, insertOf("email", "user2"))
}

func TestUpgradeRepairsEntries(t *testing.T) {
	_, s := openReleased(t, "mongo-1.1.0-then-1.0.0")
	assertRepaired(t, s)
}

func TestRebuildFlagRepairsDataThatHasTheCurrentVersion(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	startFrontProcess(t, cluster)
	s := newServer(cluster.Client)
	mustRun(t, s, uniqueIndex(byEmail))
	require.NoError(t, s.transact(t.Context(), client.RunOptions{}, func(r *request) {
		value, err := encode(document("_id", int32(1), "email", "a"))
		r.fail(err)
		r.set(testCollection.key(int32(1)), value) // without entries, as release 1.0.0 inserts it
	}))
	require.Equal(t, 0, countWhere(t, s, "email", "a"))
	startFrontProcess(t, cluster, "-rebuild")
	assert.Equal(t, 1, countWhere(t, s, "email", "a"))
}

func TestUpgradeKeepsAnIndexWithDuplicatesUntilTheyAreDeleted(t *testing.T) {
	db, _ := openReleased(t, "mongo-1.1.0-then-1.0.0")
	names := db.Collection("names")
	_, err := names.InsertOne(t.Context(), document("name", "a"))
	require.ErrorContains(t, err, "delete the documents at fault")
	deleted, err := names.DeleteOne(t.Context(), document("_id", "duplicate", "name", "a"))
	require.NoError(t, err)
	require.EqualValues(t, 1, deleted.DeletedCount)
	_, err = names.InsertOne(t.Context(), document("name", "b"))
	require.NoError(t, err)
	_, err = names.InsertOne(t.Context(), document("name", "a"))
	assert.ErrorContains(t, err, "E11000 duplicate key error collection: test.names")
}
