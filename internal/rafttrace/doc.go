// Package rafttrace lets a simulation observe Raft replicas, to check their invariants and to aim faults.
//
// An observer travels with a logger, so that package quorum needs no exported setting for it. Replicas call it
// concurrently and may hold locks, so it must neither wait nor call the broker.
package rafttrace
