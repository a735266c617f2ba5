// Package routing decides which peer a client sends a request to. It holds the client's region
// cache and corrects it based on errors from stores. It performs no I/O: both package client and
// the simulator call it.
//
//	at, ok := cache.Find(key)
//	if !ok || at.Outdated { ... cache.Insert(region, leader) }    // ask the scheduler
//	err := ...                                                    // send the request to at.Peer
//	cache.Correct(at, err)                                        // or MarkUnreachable, if there is no response
//
// The cache is only a guess. Stores check each request's epoch, so an incorrect entry costs an
// attempt but never produces a wrong result.
package routing
