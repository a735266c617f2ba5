// Package tidb provides SQL on top of a cluster for "tinykv sql". It starts a TiDB server and
// offers a prompt, so no client needs to be installed.
//
//	Prompt ── MySQL's protocol ──► tidb-server ── TiKV's and PD's protocol ──► stores and scheduler
//
// The package contains no TiDB code. The module in kv/tests/tidb builds the server and tests it on
// a cluster.
//
// # Example
//
//	cfg := tidb.Config{Program: "bin/tidb-server", Dir: dir, Scheduler: "127.0.0.1:2379"}
//	err := tidb.Bootstrap(ctx, cfg, coprocessor.BlacklistSQL())
//	server, err := tidb.Start(ctx, cfg)
//	defer server.Close()
//	prompt := tidb.NewPrompt(os.Stdout, server.DB)
//	_, err = prompt.RunLine(ctx, "SELECT 1;")
package tidb
