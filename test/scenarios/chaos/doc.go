// Package chaos kills, partitions and administers simulated brokers under load, and injects disk and clock faults. It
// then checks the stored records against the publishers' acknowledgements and the subscribers' deliveries.
//
// The tests need the build tag chaos: run `make test-chaos`. Package chaoskit lists their invariants and further variables.
//
//	FELIX_TEST_LOG             if set, prints the whole log of the brokers
//	FELIX_CHAOS_CLIENTS        the clients that reconnect at once (200)
//	FELIX_CHAOS_SUBSCRIPTIONS  the subscriptions through relays (1500)
//
// The scenarios have default broker timings and exact time limits. Their CPU time is proportional to the number of
// requests, so workloads pause between bursts. The pauses are cut short before a fault, so that the fault hits requests
// in flight. Partitions separate brokers from each other, but not from clients.
//
// TestLifecycle runs every administrative operation under load. TestNetworkSeeds mixes them into its random faults.
package chaos
