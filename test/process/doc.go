// Package process kills, pauses, partitions and administers brokers under load, and injects disk and clock faults. It then
// checks the stored records against the publishers' acknowledgements and the subscribers' deliveries.
//
// The tests need the build tag chaos: run `make test-chaos`. These variables control them (defaults in parentheses):
//
//	FELIX_SEED                 the seed of all random choices (1)
//	CHAOS_FOR                  the real time that the three random-fault tests share for further seeds (0)
//	FELIX_SOAK                 if set, selects more rounds and cases, and enforces time limits in real time too
//	FELIX_TEST_TRANSPORT       the clients' transport, quic or tcp (quic)
//	FELIX_TEST_LOG             if set, prints the whole log of simulated brokers
//	FELIX_CHAOS_ROUNDS         how often the standalone broker is killed (10, or 50 in a soak run)
//	FELIX_CHAOS_CLIENTS        the clients that reconnect at once (200)
//	FELIX_CHAOS_SUBSCRIPTIONS  the subscriptions through relays (1500)
//	FELIX_BINARY               the felix binary of the tests on real processes (built from this tree)
//
// A seed repeats the faults but not the scheduling between them, so a failure may need several runs to recur.
//
// # Simulated and real brokers
//
// Most scenarios run on package simcluster, with default broker timings and exact time limits. Their CPU time is
// proportional to the number of requests, so workloads pause between bursts. The pauses are cut short before a fault,
// so that the fault hits requests in flight. Partitions separate brokers from each other, but not from clients.
//
// These scenarios need the operating system, and run `felix serve` on real sockets and files:
//
//	TestKillUnderLoad, TestTerminateUnderLoad, TestPauseUnderLoad  signals to a standalone broker, and `felix inspect`
//	TestLeaderKilledInFlight/processes                             SIGKILL of a leader
//	TestProcessSeeds, TestRetentionAndAPausedFollower              SIGSTOP and other signals in a cluster
//	TestFeedsSurviveAddedShardsAndAPause                           SIGSTOP while a stream with 1,000 feeds gains shards
//	TestFollowerFarBehind                                          the peak memory of a process
//	TestPostgresLifecycle                                          a PostgreSQL server
//
// The lifecycle tests run every administrative operation under load. TestNetworkSeeds and TestProcessSeeds mix the same
// operations into their random faults.
//
// # Invariants
//
//   - An acknowledged record stays at its acknowledged offset.
//   - Offsets have no gaps, and an offset has the same record on every broker at all times.
//   - A rejected record is not stored. An unacknowledged record is stored at most once.
//   - A publisher's records are stored in publish order.
//   - A subscription that lasts the whole test receives every record once.
//   - An idempotent publisher never fails: every fault ends before its timeout.
//   - A log is repairable after a crash and clean after a shutdown.
//
// Package history checks these invariants for clusters. ledger_test.go checks them for the standalone broker.
package process
