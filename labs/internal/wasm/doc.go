// Package wasm builds the module with which a reader takes over a scene: the program of
// labs/scene/play, compiled to WebAssembly.
//
//	labs/scene/play + mutants, or + a student's code ── go build ── gzip ──┐
//	Go's wasm_exec.js + worker.js ─────────────────────────────────────────┼──► one file of JavaScript
//	the scripts of the scenes ─────────────────────────────────────────────┘
//
// The module is a script, not a .wasm file, because a page that was opened from disk may load
// scripts and nothing else. It is compressed already, so a static host needs no configuration.
//
// Invariants:
//
//  1. A build needs only the go command.
//  2. The module contains compiled code, and no Go source.
//
// Example:
//
//	module, err := wasm.ForBook(ctx, root)
//	err = os.WriteFile(filepath.Join("site", book.Module), module, 0o644)
package wasm
