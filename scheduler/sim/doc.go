// Command sim runs the scheduler's cluster view and balancer against simulated stores, in virtual
// time, and plots the results. By default it simulates 24 stores and 480 regions for four hours.
// With --full it simulates 1,000 stores and 100,000 regions for two days.
//
//	go run ./scheduler/sim --svg mine.svg
//	go run ./scheduler/sim --full
//
// There are four zones, each with racks of stores. Region sizes and traffic vary constantly. Events
// occur in sequence: regions get hot, a store dies, 10% more stores join, a rack fails, a store is
// drained, and a table is deleted. The command fails unless all of these conditions hold:
//
//	S1  each order can be executed and leaves a live majority (package balancetest)
//	S2  after each event the cluster settles, and each region has three live replicas in three zones
//	S3  each store then holds between 0.9 and 1.1 times the average number of bytes
//	S4  in total, the events that add or remove stores take at most 1.2 times the minimum number of
//	    replica moves; with --full, this limit also applies to each such event
//
// The same seed produces the same run. To save CPU time, the balancer looks for work less often
// than in a real scheduler, and idle regions send fewer heartbeats. Copying a region takes a few
// seconds regardless of its size. Raft and the network are not simulated; package kv/sim covers
// them.
package main
