// Package rafttrace lets a simulation observe Raft replicas, to check their invariants and to aim faults.
//
// An observer is attached to the broker's logger with package logvalue. Replicas call it
// concurrently and may hold locks, so it must neither wait nor call the broker.
package rafttrace
