// The MongoDB rows of make bench NAME=growth.

package main

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"tinykv/internal/sys/growth"
)

// mongoServer is a collection in our front or in MongoDB.
type mongoServer struct {
	t *testing.T
	*mongo.Collection
}

func (s mongoServer) must(_ any, err error) { require.NoError(s.t, err) }

// load inserts n documents, and returns their ids. Each document's email equals its id.
func (s mongoServer) load(in growth.Input) []string {
	ids := in.Keys()
	for chunk := range slices.Chunk(ids, 1000) {
		var docs []bson.D
		for _, id := range chunk {
			docs = append(docs, document("_id", id, "email", id, "age", in.IntN(100), "note", in.Text(100)))
		}
		s.must(s.InsertMany(s.t.Context(), docs))
	}
	return ids
}

func (s mongoServer) run(command bson.D) {
	require.NoError(s.t, s.Database().RunCommand(s.t.Context(), command).Err())
}

// find reads all results of a find command with the given fields.
func (s mongoServer) find(fields ...any) {
	cursor, err := s.Database().RunCommandCursor(s.t.Context(), document(append([]any{"find", "c"}, fields...)...))
	require.NoError(s.t, err)
	var docs []bson.Raw
	require.NoError(s.t, cursor.All(s.t.Context(), &docs))
	require.NotEmpty(s.t, docs)
}

type mongoJob = growth.Job[mongoServer]

// onDocuments returns a job on a collection of n documents, which has an index if index is not nil.
func onDocuments(name string, index bson.D, work func(s mongoServer, ids []string)) mongoJob {
	return mongoJob{Name: name, Size: 5000, Prepare: func(s mongoServer, in growth.Input) func() {
		if index != nil {
			s.run(index)
		}
		ids := s.load(in)
		return func() { work(s, ids) }
	}}
}

func findEach(path string, count int) func(mongoServer, []string) {
	return func(s mongoServer, ids []string) {
		for _, id := range ids[:count] {
			s.find("filter", document(path, id))
		}
	}
}

var byAge = document("age", 1)

var mongoJobs = []mongoJob{
	{Name: "insert n documents", Size: 5000, Prepare: func(s mongoServer, in growth.Input) func() {
		return func() { s.load(in) }
	}},
	onDocuments("find all n", nil, func(s mongoServer, _ []string) { s.find() }),
	onDocuments("sort n", nil, func(s mongoServer, _ []string) { s.find("sort", document("age", 1)) }),
	onDocuments("`$in` with n ids", nil, func(s mongoServer, ids []string) {
		s.find("filter", document("_id", document("$in", ids)))
	}),
	onDocuments("update n", nil, func(s mongoServer, _ []string) {
		s.must(s.UpdateMany(s.t.Context(), bson.D{}, document("$inc", document("age", 1))))
	}),
	onDocuments("delete n", nil, func(s mongoServer, _ []string) { s.must(s.DeleteMany(s.t.Context(), bson.D{})) }),
	onDocuments("index n", nil, func(s mongoServer, _ []string) { s.run(uniqueIndex(byEmail)) }),
	onDocuments("500 finds by id among n", nil, findEach("_id", 500)),
	onDocuments("500 finds by a unique index among n", uniqueIndex(byEmail), findEach("email", 500)),
	onDocuments("500 finds by another index among n", plainIndex("x", byEmail), findEach("email", 500)),
	onDocuments("200 short ranges of an index among n", uniqueIndex(byEmail), func(s mongoServer, ids []string) {
		for _, id := range ids[:200] {
			s.find("filter", document("email", document("$gte", id, "$lt", id+"z")))
		}
	}),
	onDocuments("50 sorts by an index, limit 10, among n", plainIndex("x", byAge), func(s mongoServer, _ []string) {
		for range 50 {
			s.find("sort", document("age", -1), "limit", 10)
		}
	}),
}

func TestGrowthTable(t *testing.T) {
	growth.Measure(t, growth.Interface[*testing.T, mongoServer]{
		Name: "MongoDB",
		Ours: func(t *testing.T) mongoServer { return mongoServer{t, newCollection(t)} },
		Peer: func(t *testing.T) mongoServer {
			return mongoServer{t, connect(t, startMongod(t)).Database("test").Collection("c")}
		},
		Jobs: mongoJobs,
	})
}
