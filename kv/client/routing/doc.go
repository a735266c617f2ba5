// Package routing decides to which peer a client sends a request. It has the client's cache of
// regions, and corrects it from the errors of stores. It performs no I/O: package client and the
// simulator both call it.
//
//	at, ok := cache.Find(key)
//	if !ok || at.Outdated { ... cache.Insert(region, leader) }    // ask the scheduler
//	err := ...                                                    // send the request to at.Peer
//	cache.Correct(at, err)                                        // or MarkUnreachable, if there is no response
//
// The cache is only a guess. Stores check the epoch of each request, so a wrong entry costs an
// attempt, and never gives a wrong result.
package routing
