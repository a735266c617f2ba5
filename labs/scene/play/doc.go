// Command play runs scenes on the code with which it is built, and writes a page with their
// figures. The command "labs scenes" builds play with a student's code. The tests of this package
// draw the figures of the handouts.
//
//	play PAGE SCRIPT...    compares each run with the figure beside its script, if there is one
//	play -serve            answers the requests of a page on which the reader has taken over
//
// A script names one of these players. The comment of each type lists its commands.
//
//	raft           raftPlayer: the scripts of package rafttest
//	logs, regions  storePlayer: a cluster of package storetest; shows the logs of region 1, or all regions
//	keys           clientPlayer: the scripts of package scripttest, and the client of package percolator
//	6a, 6b         textbookRaft and textbookPercolator: any design of project 6, through its interface
//
// All but 6a and 6b implement scene.Game: a file such as store_moves.go has the moves of a player,
// and store_check.go its invariants. changes.go says in words what a move has done.
package main
