// Package statusapi defines the JSON that a store exchanges on its status address. Package node
// serves that address, and the command-line tools call it. Both import this package, so the store
// doesn't depend on any tool.
//
//	GET /status                          Status
//	GET /recovery, POST /recovery/...    RecoveryState
//
// # Example
//
//	status, err := statusapi.Get(ctx, nil, "127.0.0.1:20180")
package statusapi
