// Package followers lets the followers of Quorum shards serve subscribers. The leader selects a follower. That follower admits
// the subscriber, and evicts it when it falls behind. A replica with many more subscribers than another sends some back to the
// leader.
//
// Invariants:
//   - A read begins only after the follower has applied every entry that was committed when the read was requested.
//   - A follower never rejects an offset. Callers must send the subscriber to the leader after any error.
//   - A follower serves only while it has applied the commit indexes that a majority of the voters reported within maxLag.
//     That needs no leader, so an election moves no subscriber.
//
// A Service is safe for concurrent use. Only the goroutine that calls Run uses the state of the followed groups. Without
// subscribers, it has no timer and sends nothing.
package followers
