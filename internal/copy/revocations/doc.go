// Package revocations reads and stores the tenants' revocation lists for backups and mirrors.
//
// A copy includes the markers of lifts and expiries, and is stored by merging. It can therefore be old, be repeated or
// return to its origin without undoing a later change. It omits the entry for mirror certificates, which belongs to the
// CA of one cluster.
package revocations
