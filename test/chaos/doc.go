// Package chaos kills, stops, pauses and partitions brokers under load. It then checks the stored records against the
// publishers' acknowledgements and the subscribers' deliveries. It covers a standalone broker, clusters of processes and
// in-process clusters. TestLifecycle runs every administrative operation under load, and the random-fault tests draw the
// same operations.
//
// The tests need the build tag chaos: run `make test-chaos`. These variables control them:
//
//	FELIX_SEED          the seed of all random choices (1)
//	CHAOS_FOR           how long the random-fault tests continue with further seeds (0)
//	FELIX_CHAOS_ROUNDS  how often the standalone broker is killed (50)
//	FELIX_BINARY        a felix binary to test instead of this tree's
//
// A seed repeats the faults but not the scheduling between them, so a failure may need several runs to recur.
//
// # Invariants checked
//
//   - An acknowledged record stays at its acknowledged offset.
//   - Offsets have no gaps, and an offset has the same record on every broker at all times.
//   - A rejected record is not stored. An unacknowledged record is stored at most once.
//   - A publisher's records are stored in publish order.
//   - A subscription that lasts the whole test receives every record once.
//   - An idempotent publisher never fails: every fault ends before its timeout.
//   - A log is repairable after a crash and clean after a shutdown.
//
// Package history checks them for clusters, and ledger_test.go for the standalone broker.
//
// # Limits
//
// In-process brokers share one scheduler and heap, and their simulated full disk rejects every write, also those that
// need no space. Power loss is tested in the storage packages, with vfs/faultfs.
package chaos
