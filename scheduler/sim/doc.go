// Command sim runs the scheduler's cluster view and balancer against simulated stores, in virtual
// time, and draws what happens. By default it simulates 24 stores and 480 regions for four hours.
// With --full it simulates 1,000 stores and 100,000 regions for two days.
//
//	go run ./scheduler/sim --svg mine.svg
//	go run ./scheduler/sim --full
//
// There are four zones, each with racks of stores. The sizes and the traffic of regions vary all
// the time. One event follows the other: regions get hot, a store dies, 10 % more stores join, a
// rack fails, a store is drained, and a table is deleted. The command fails unless all this holds:
//
//	S1  each order can be executed, and leaves a live majority (package balancetest)
//	S2  after each event the cluster comes to rest, and each region has three live replicas in three zones
//	S3  then each store has between 0.9 and 1.1 times the average of bytes
//	S4  the events that add or remove stores together take at most 1.2 times the minimal number of replica moves;
//	    with --full, this limit also holds for each of these events
//
// The same seed gives the same run. To save CPU time, the balancer looks for work less often
// than in a real scheduler, and idle regions send fewer heartbeats. A copy of a region takes a few
// seconds, whatever its size. Raft and the network are left out: package kv/sim has them.
package main
