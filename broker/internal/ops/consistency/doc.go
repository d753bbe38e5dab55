// Package consistency compares the replicas of a Raft group on demand, and deletes
// quarantined replicas on request. It implements admin.Consistency.
//
// The broker that receives a request coordinates it. Each replica reads its own records and
// returns a digest, so records do not cross the network. A request works for a limited time
// and returns a cursor. No state or goroutine outlives a request.
//
// Automatic divergence detection is in package quorum.
package consistency
