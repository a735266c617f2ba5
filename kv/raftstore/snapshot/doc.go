// Package snapshot transfers a region's entire state to another store, for a replica that is new or
// too far behind to catch up from the log. It divides an engine snapshot into chunks, stores
// received chunks in a file, and installs that file.
//
//	engine.Snapshot ─► Source ─► chunks ═══ network ═══► Receiver ─► Storage ─► Installer ─► batches ─► engine
//	   of the leader     checksums, numbers, totals        verifies      a file    verifies    the last one contains
//	                                                                                           the applied position
//
// The package has no goroutines, clocks or sockets: the caller moves the chunks and writes the
// batches. Storage has two implementations: Directory on disk and Memory for simulations.
//
// Invariants:
//
//	S1  a snapshot contains all pairs in the region's range in the transactional and raw column
//	    families, from a single state, and nothing else: no keys from other regions, and no store
//	    records (engine.Meta) except the safe point
//	S2  both the Receiver and the Installer detect corrupt, truncated, duplicate, missing and
//	    out-of-order chunks
//	S3  a file gets its name once it is complete and durable; anything left by a crash before that
//	    is removed on the next start
//	S4  the last batch of an installation writes the applied position. After a crash before that,
//	    the installation restarts and produces the same state
//	S5  regardless of region size, sending and receiving hold one chunk in memory, and installing
//	    holds one batch
//
// Sending:
//
//	source := snapshot.NewSource(snap, header, 0) // 0: the default chunk size
//	for {
//		chunk, err := source.Next()
//		if err == io.EOF {
//			break
//		}
//		send(chunk)
//	}
//
// Receiving:
//
//	r := snapshot.NewReceiver(storage, snapshot.Expected{ClusterID: cluster, StoreID: store})
//	defer r.Close() // discards an incomplete file
//	for complete := false; !complete; {
//		complete, err = r.Accept(<-chunks)
//	}
//	use(r.Header(), r.Name())
//
// Installing:
//
//	in := snapshot.NewInstaller(file, header, records, 0) // 0: the default batch size
//	for {
//		batch, err := in.Next()
//		if err == io.EOF {
//			break
//		}
//		e.Write(batch, engine.Buffered)
//	}
//	e.Write(&engine.Batch{}, engine.Synced)
//
// The package has no compression, doesn't ingest engine files, and can't resume an interrupted
// stream.
package snapshot
