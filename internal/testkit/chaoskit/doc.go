// Package chaoskit runs package workload and administrative operations against brokers that are either simulated or
// real processes. It needs the build tag chaos. `make test-chaos` runs its users, test/scenarios/chaos and test/process.
//
// These variables control both (defaults in parentheses):
//
//	FELIX_SEED            the seed of all random choices (1)
//	CHAOS_FOR             the real time that the three random-fault tests share for further seeds (0)
//	FELIX_SOAK            if set, selects more rounds and cases, and enforces time limits in real time too
//	FELIX_TEST_TRANSPORT  the clients' transport, quic or tcp (quic)
//
// A seed repeats the faults but not the scheduling between them, so a failure may need several runs to recur.
//
// # Invariants
//
// Every fault ends before the clients' timeouts, which is not true in the explorers. A Load therefore checks more than
// the invariants of package history:
//
//   - An idempotent publisher never fails, and no other publisher receives a permanent error.
//   - A subscription that lasts the whole test reaches the end of its shard.
//   - Every running broker serves the whole log at the end.
package chaoskit
