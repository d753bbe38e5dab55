// Package commitdelay decides whether a group commit waits for the publishers that the previous one acknowledged.
//
// Publishers that wait for each acknowledgement otherwise form sets that take turns: one is synced or replicated while the
// others are queued. Each record then takes two rounds, and each round carries a fraction of the records. Paced and distant
// publishers gain nothing from waiting, so a delay that does not pay off is tried exponentially less often.
//
// The package has no clock or goroutine, and a Delay is not safe for concurrent use.
package commitdelay
