// Command play runs scenes on the code it was built with and writes a page with their figures. The
// "labs scenes" command builds play with a student's code. This package's tests draw the figures
// for the handouts.
//
//	play PAGE SCRIPT...    compares each run with the figure beside its script, if there is one
//	play -serve            answers requests from a page where the reader has taken over
//
// A script names one of these players. Each type's comment lists its commands.
//
//	raft           raftPlayer: the scripts of package rafttest
//	logs, regions  storePlayer: a cluster of package storetest; shows the logs of region 1, or all regions
//	keys           clientPlayer: the scripts of package scripttest, and the client of package percolator
//	6a, 6b         textbookRaft and textbookPercolator: any project 6 design, through its interface
//
// All but 6a and 6b implement scene.Game: a player's moves are in a file such as store_moves.go,
// and its invariants in store_check.go. changes.go describes in words what a move did.
package main
