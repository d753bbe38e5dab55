// Package commitdelay decides whether a group commit waits for the publishers that the previous one acknowledged.
//
// Publishers that wait for each acknowledgement otherwise form sets that take turns: one set is synced or replicated
// while the others are queued. Each record then waits for two commits, and each commit carries only some of the
// records. Rate-limited and distant publishers gain nothing from a delay, so failed delays cause exponential backoff.
//
// The package has no clock or goroutine, and a Delay is not safe for concurrent use.
package commitdelay
