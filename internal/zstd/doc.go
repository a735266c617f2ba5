// Package zstd stands in for github.com/DataDog/zstd, so that TinyKV builds without a C compiler.
//
// That module is a binding of the C library Zstandard. Badger always imports it, and pebble does if
// cgo is on. TinyKV lets neither engine compress with it, but it would have to be compiled all the
// same, which takes more than a minute. So the go.mod of TinyKV replaces it by this module:
//
//	badger ── Compress, Decompress ───┐
//	                                  ├──► this package ──► klauspost/compress, in pure Go
//	pebble ── Ctx, CompressBound ─────┘
//
// Both libraries write the standard format (RFC 8878), so each reads the files of the other.
//
// Its tests are in internal/repocheck, so that "go test ./..." runs them.
//
// What it leaves out: all that the two engines don't call, such as streams and dictionaries.
package zstd
