// Package wasm builds the module that lets a reader take control of a scene: the labs/scene/play
// program, compiled to WebAssembly.
//
//	labs/scene/play + mutants, or + a student's code ── go build ── gzip ──┐
//	Go's wasm_exec.js + worker.js ─────────────────────────────────────────┼──► one file of JavaScript
//	the scripts of the scenes ─────────────────────────────────────────────┘
//
// The module is a script rather than a .wasm file, because a page opened from disk is only allowed
// to load scripts. It is already compressed, so a static host needs no configuration.
//
// Invariants:
//
//  1. A build needs only the go command.
//  2. The module contains compiled code but no Go source.
//
// Example:
//
//	module, err := wasm.ForBook(ctx, root)
//	err = os.WriteFile(filepath.Join("site", book.Module), module, 0o644)
package wasm
