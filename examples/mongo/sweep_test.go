// Tests of TTL indexes.

package main

import (
	"fmt"
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/examples/internal/testcluster"
	"tinykv/proto/kvrpcpb"
)

var byTime = document("at", int32(1))

func expiresAfter(seconds any, options ...any) bson.D {
	return plainIndex("ttl", byTime, append(options, "expireAfterSeconds", seconds)...)
}

func hoursAgo(hours int) bson.DateTime {
	return bson.NewDateTimeFromTime(time.Now().Add(-time.Duration(hours) * time.Hour))
}

// sweepAll runs the sweeper of a newly started front until nothing is due.
func sweepAll(t *testing.T, s *server) {
	s = newServer(s.client)
	for more := true; more; {
		var err error
		more, err = s.Sweep(t.Context())
		assert.NoError(t, err)
	}
}

func TestOnlyDocumentsWithAnOldDateExpire(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	old, recent := hoursAgo(3), hoursAgo(1)
	var many bson.A // too many for an entry each
	for i := range maxRows + 1 {
		many = append(many, i)
	}
	kept := []any{recent, bson.A{recent}, bson.A{bson.A{old}}, document("a", old), 1, "2000-01-01", nil, many,
		bson.Timestamp{T: 1}}
	expired := []any{old, bson.DateTime(-1), bson.A{recent, old, "text"}, append(many, old)}
	mustRun(t, s, insertOf("kept", true))
	for i, value := range append(kept, expired...) {
		if i == len(kept)+1 { // some documents are older than the index
			mustRun(t, s, expiresAfter(2*3600))
		}
		mustRun(t, s, insertOf("at", value, "kept", i < len(kept)))
	}
	sweepAll(t, s)
	assert.Equal(t, len(kept)+1, countWhere(t, s, "kept", true))
	assert.Equal(t, 0, countWhere(t, s, "kept", false))
}

// Timestamps are ahead after the scheduler's recovery, or after its clock has jumped.
func TestNothingExpiresEarlyWhenTimestampsAreAhead(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	s := newServer(cluster.Client)
	mustRun(t, s, expiresAfter(2*3600))
	mustRun(t, s, insertOf("at", hoursAgo(1), "kept", true))
	const logicalBits = 18
	tomorrow := fmt.Sprintf(`{"tso": "%d"}`, int64(hoursAgo(-24))<<logicalBits)
	url := "http://" + cluster.SchedulerAddr() + "/pd/api/v1/admin/reset-ts"
	res, err := http.Post(url, "", strings.NewReader(tomorrow))
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Equal(t, http.StatusOK, res.StatusCode)
	sweepAll(t, s)
	assert.Equal(t, 1, countWhere(t, s, "kept", true))
}

func TestExpiryFreesAUniqueValue(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	mustRun(t, s, uniqueIndex(byEmail))
	mustRun(t, s, expiresAfter(0, "unique", true))
	token := insertOf("email", "a", "at", hoursAgo(1))
	mustRun(t, s, token)
	sweepAll(t, s)
	assert.Equal(t, 1, field(run(t, s, "test", token), "n"))
}

// The documents outside the index fill the first batch.
func TestTwoFrontsExpireABacklogWithinAPartialIndex(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	mustRun(t, s, expiresAfter(60, "partialFilterExpression", document("guest", true)))
	var docs bson.A
	old := hoursAgo(1)
	for i := range 4 * batchSize {
		docs = append(docs, document("_id", i, "at", old, "guest", i > batchSize))
	}
	mustRun(t, s, document("insert", "c", "documents", docs))
	done := make(chan struct{})
	go func() {
		defer close(done)
		sweepAll(t, s)
	}()
	sweepAll(t, s)
	<-done
	assert.Equal(t, batchSize+1, countWhere(t, s))
	assert.Equal(t, batchSize+1, countKeys(t, s, orderedEntries))
}

func TestDocumentThatIsRenewedDuringASweepStays(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	s := newServer(cluster.Client)
	mustRun(t, s, expiresAfter(3600))
	mustRun(t, s, insertOf("at", hoursAgo(2)))
	renewed := false
	sweepAll(t, watchedFront(t, cluster, func(p *kvrpcpb.PrewriteRequest) {
		if !renewed && p.Mutations[0].Op == kvrpcpb.Op_Del {
			renewed = true
			run(t, s, "test", document("findAndModify", "c", "update", document("at", hoursAgo(0))))
		}
	}))
	require.True(t, renewed)
	assert.Equal(t, 1, countWhere(t, s))
}

func TestListIndexesShowsTheTimeToLive(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	mustRun(t, s, expiresAfter(60))
	assertError(t, run(t, s, "test", expiresAfter(61)), indexKeySpecsConflict)
	specs := field(mustRun(t, s, document("listIndexes", "c")), "docs").(bson.A)
	assert.Equal(t, int32(60), field(specs[1].(bson.D), "expireAfterSeconds"))
}

func TestInvalidTimeToLiveCreatesNoIndex(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	for _, command := range []bson.D{
		expiresAfter(-1), expiresAfter("60"), expiresAfter(nil), expiresAfter(math.NaN()), expiresAfter(1 << 31),
		plainIndex("ttl", document("at", 1, "b", 1), "expireAfterSeconds", 0),
		plainIndex("ttl", document("_id", 1), "expireAfterSeconds", 0),
	} {
		assertError(t, run(t, s, "test", command), cannotCreateIndex)
	}
	assert.Zero(t, countKeys(t, s, keyPrefix))
}
