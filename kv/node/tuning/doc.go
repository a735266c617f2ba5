// Package tuning declares the optimizations that a store can run with or without, so that their
// benefit can be measured.
//
//	                  ┌─► tinykv serve --with, --without
//	Defaults, Extras ─┤
//	                  └─► make study: simulated stores, and the flags of real ones
//
// A switch that sets a raft.Config field needs one line here and no entry in any other table. See
// doc/optimizations/your-own.md for an example.
package tuning
