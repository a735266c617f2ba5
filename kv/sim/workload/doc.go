// Package workload makes random calls through the real client, records the results, and checks them
// against the cluster's guarantees. It is shared by the integration tests and the chaos test, which
// runs real processes.
//
//	Client.Call      raw gets, scans, puts, deletes, swaps ──┐               ┌─► linearizable? (porcupine)
//	Client.Transact  all commit modes, with locks or without ├─► History ─► Check
//	Client.Die       a commit that stops between its phases  │               │
//	Client.ReadOld   one snapshot, read again and again    ──┘               └─► snapshot isolation? (sim/isolation)
//
// All clients share a few keys, and every value written is unique, so a read identifies the write
// it saw. The check trusts a client's errors: a write that fails with an error other than
// client.ErrUndetermined must never be read.
//
// # Example
//
//	var h workload.History
//	c := workload.Client{History: &h, KV: kv, Random: random}
//	for ctx.Err() == nil {
//		err = c.Call(ctx)
//	}
//	err = c.ReadAll(limit) // shows what was lost
//	err = h.Check(dir)
package workload
