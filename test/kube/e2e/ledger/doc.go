// Package ledger compares acknowledged and delivered records to detect loss, duplication and reordering. It does not
// depend on the broker, and any number of publishers and subscribers can share one ledger. A [Follower] checks a single
// subscriber without knowing which records were acknowledged.
//
// Each publisher must number its records consecutively from 0, and each response and delivery must be recorded once.
// Entries are never removed.
package ledger
