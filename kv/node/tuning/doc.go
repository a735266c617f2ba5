// Package tuning declares the optimizations that a store can run with or without, so that their
// benefit can be measured.
//
//	                  ┌─► tinykv serve --with, --without
//	Defaults, Extras ─┤
//	                  └─► make study: simulated stores, and the flags of real ones
//
// A switch that sets a field of raft.Config needs one line here, and no other table.
// doc/optimizations/your-own.md has an example.
package tuning
