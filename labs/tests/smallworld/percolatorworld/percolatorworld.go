// Package percolatorworld provides small worlds for the client in kv/client/percolator and the
// commands in kv/txn.
package percolatorworld

import (
	"context"
	"errors"
	"fmt"

	"tinykv/kv/client/percolator"
	"tinykv/labs/tests/smallworld"
)

// Worlds returns the worlds, simplest first.
func Worlds() []smallworld.World {
	type clients = [2]smallworld.Program
	writer := smallworld.Program{Writes: "ab"}
	reader := smallworld.Program{Reads: "ab", Waits: 1}
	twoPhase := protocol(percolator.TwoPhase)
	async := protocol(percolator.AsyncCommit)
	onePhase := protocol(percolator.OnePhase)
	return []smallworld.World{
		{
			Name:     "two phases, a writer and a reader",
			Protocol: twoPhase,
			Clients:  clients{writer, reader},
			Timeout:  true,
			Expiry:   true,
		},
		{
			Name:     "two phases, two writers",
			Protocol: twoPhase,
			Clients:  clients{writer, {Writes: "b"}},
			Timeout:  true,
			Expiry:   true,
		},
		{
			Name:     "async commit, a writer and a reader",
			Protocol: async,
			Clients:  clients{writer, reader},
			Timeout:  true,
			Expiry:   true,
		},
		{
			Name:     "async commit, two writers",
			Protocol: async,
			Clients:  clients{writer, {Writes: "b"}},
			Timeout:  true,
			Expiry:   true,
		},
		{
			Name:     "one phase, two writers",
			Protocol: onePhase,
			Clients:  clients{{Writes: "a"}, {Reads: "a", Writes: "a"}},
			Timeout:  true,
		},
	}
}

// protocol implements smallworld.Protocol.
type protocol percolator.Mode

// Begin implements smallworld.Protocol.
func (p protocol) Begin(n smallworld.Network) (smallworld.Transaction, uint64, error) {
	core, err := percolator.Begin(context.Background(), p.cluster(n))
	if err != nil {
		return nil, 0, err
	}
	return transaction{core, percolator.Mode(p)}, core.TS, nil
}

// Read implements smallworld.Protocol.
func (p protocol) Read(n smallworld.Network, ts uint64, keys []string) (map[string]string, error) {
	return read(percolator.Snapshot{Cluster: p.cluster(n), TS: ts}.BatchGet, keys)
}

func (p protocol) cluster(n smallworld.Network) percolator.Cluster {
	return newCluster(network{world: n, fast: percolator.Mode(p) != percolator.TwoPhase})
}

// read calls batchGet, converting keys and values between strings and bytes.
func read(
	batchGet func(context.Context, [][]byte) (map[string][]byte, error), names []string,
) (map[string]string, error) {
	var keys [][]byte
	for _, name := range names {
		keys = append(keys, []byte(name))
	}
	found, err := batchGet(context.Background(), keys)
	values := map[string]string{}
	for key, value := range found {
		values[key] = string(value)
	}
	return values, err
}

// transaction implements smallworld.Transaction.
type transaction struct {
	core *percolator.Transaction
	mode percolator.Mode
}

// Read implements smallworld.Transaction.
func (t transaction) Read(keys []string) (map[string]string, error) {
	return read(t.core.BatchGet, keys)
}

// Commit implements smallworld.Transaction.
func (t transaction) Commit(keys []string, value string) (uint64, error) {
	for _, key := range keys {
		if err := t.core.Set([]byte(key), []byte(value)); err != nil {
			return 0, err
		}
	}
	commitTS, err := t.core.Commit(context.Background(), t.mode)
	if errors.Is(err, percolator.ErrUndetermined) {
		err = fmt.Errorf("%w: %w", smallworld.ErrUndetermined, err)
	}
	return commitTS, err
}

// Finish implements smallworld.Transaction. It ignores errors, because other clients resolve the
// remaining locks.
func (t transaction) Finish() { _ = t.core.Finish(context.Background()) }
