// Package bench implements `felix bench`. It generates load through package client, verifies every delivery,
// and reports throughput, latency and the broker's resource usage.
//
// A scenario runs a session (publishers and subscribers) against a target (a broker process, a cluster or a
// running broker) and produces a report.
//
// # Method
//
// The broker runs in a child process (the hidden command `bench broker`), so getrusage and /proc report its CPU and
// memory separately from the load generator. The parent marks the start and end of the measurement on the child's
// standard input. The child responds with one JSON object per line and exits when its input closes.
//
// With --durability quorum, each broker is such a process, configured as by `felix dev-cluster`. The load starts
// after the cluster has settled. Usage is reported per broker and in total. --through selects whether clients
// connect to the leader or a follower.
//
// A fan-out publisher limits the bytes not yet delivered to the slowest healthy subscriber. This saturates the
// connection without drops, however much a run publishes.
//
// # Invariants
//
//   - Each record carries its publisher ID and sequence number, which determine its body. Subscribers use them to
//     detect lost, duplicated, reordered and corrupt records.
//   - A run fails unless expected = delivered + reported as dropped.
//   - Verification must be cheap, because it shares the host with the broker. A subscriber compares each body once
//     and reads the clock only for timestamped records.
//   - Latency runs from a record's scheduled send time (`latency --rate`) or its Publish call to the return of
//     NextBatch, on one process's monotonic clock.
//
// # Concurrency
//
// Each publisher and each active subscriber has one goroutine, which the session waits for. Only a subscriber's
// goroutine may access its tally, except for the atomic counters.
package bench
