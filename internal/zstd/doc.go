// Package zstd stands in for github.com/DataDog/zstd so that TinyKV builds without a C compiler.
//
// That module is a binding for the Zstandard C library. Badger always imports it, and pebble does
// if cgo is enabled. TinyKV doesn't use it for compression in either engine, but it would still
// have to be compiled, which takes more than a minute. TinyKV's go.mod therefore replaces it with
// this module:
//
//	badger ── Compress, Decompress ───┐
//	                                  ├──► this package ──► klauspost/compress, in pure Go
//	pebble ── Ctx, CompressBound ─────┘
//
// Both libraries write the standard format (RFC 8878), so each can read the other's files.
//
// Its tests are in internal/repocheck so that "go test ./..." runs them.
//
// What it leaves out: everything the two engines don't use, such as streams and dictionaries.
package zstd
