// Package proto holds the wire protocol: how clients, stores and the placement driver talk to each
// other.
//
// Except for storepb.proto, it is a strict subset of the public protocol of TiKV and its placement
// driver, PD. The packages, services, messages, fields and numbers are the same as in TiKV, so a
// client written for TiKV works here unchanged. The comments are our own.
//
// These are the three main services. Each arrow goes from the caller to the server:
//
//	client ─── pdpb.PD ─────────▶ PD      where is this key? what time is it?
//	store  ─── pdpb.PD ─────────▶ PD      I have these regions (PD may answer with an order)
//	client ─── tikvpb.Tikv ─────▶ store   reads and writes
//	store  ─── storepb.Store ───▶ store   raft messages and snapshots
//
// They also use messages from these packages:
//
//	kvrpcpb  requests, responses, key errors
//	errorpb  region errors ("I do not lead it")
//	metapb   stores, regions, peers, epochs
//
// In TinyKV, the scheduler acts as PD. storepb is our own internal protocol. Requests in package
// coprocessor carry TiDB's query plans, which are defined in package tipb.
//
// Where to begin reading: metapb.proto (one page), then the top of kvrpcpb.proto and its raw
// commands, then errorpb.proto, then pdpb.proto. Read storepb.proto once you know Raft. Each .proto
// file has its generated Go package next to it, in a directory of the same name. Never edit the
// generated code:
//
//	import "tinykv/proto/kvrpcpb"
//
//	request := &kvrpcpb.RawPutRequest{Context: where, Key: []byte("a"), Value: []byte("1")}
//	response, err := tikvpb.NewTikvClient(connection).RawPut(ctx, request)
//	switch {
//	case err != nil:                            // the network, or a store that does not know the method
//	case response.RegionError != nil:           // not executed: find the right place and resend
//	case response.Error != "":                  // rejected: check the request
//	}
//
// # Invariants
//
//  1. Every message, field, enum value and method outside storepb and tipb exists in TiKV with the
//     same name, number and type. The module in kv/tests/interop checks each one against the
//     original descriptors.
//  2. Every number that the original uses and we leave out is reserved, with its name in a comment,
//     so it is never given a different meaning.
//  3. Everything is documented in its .proto file; a test checks this.
//  4. The generated code matches its source; a test regenerates it in memory. After making a
//     change, run `make proto`.
//  5. Only code that talks to the network imports these packages: servers, clients, transports.
//     All other code uses its own types, such as region.Region for a region.
//  6. A server embeds the generated Unimplemented server, so a method that hasn't been written yet
//     returns codes.Unimplemented, which tells clients not to retry.
//
// # What is left out
//
// Change feeds; flashback; tenants (keyspaces, resource group limits); execution details in
// responses; encryption at rest. TiKV's store-to-store protocol is also left out: our stores talk
// only to each other.
package proto
