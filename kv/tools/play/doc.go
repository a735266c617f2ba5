// Package play runs the cluster behind "tinykv play", which many tests also use. It is a
// launcher.Cluster whose scheduler runs in this process, so that the web page in package page can
// show the scheduler's decisions. Its stores use short Raft ticks and accept fault injection
// requests.
//
//	"tinykv play", tests ──► Cluster ──┬── scheduler, in this process
//	                                   └── launcher.Cluster ──► tinykv serve --faults, for each store
//
// Package launcher handles all process management: it kills, pauses, isolates and restarts stores.
// This package adds the parts that depend on the database's own packages.
//
// # Example
//
//	c, err := play.Start(ctx, play.Config{Dir: dir, Stores: 3})
//	defer c.Close()
//	leader, err := c.Leader(ctx)
//	err = c.Kill(leader)
//	err = c.Restart(ctx, leader)
package play
