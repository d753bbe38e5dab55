// Package revocation defines a tenant's list of revoked subjects, and its [SignOuts], which revoke single tokens and
// login sessions.
//
// Every change is a merge of entries. Revoking, lifting, expiry, mirroring, restoring and a relay's refresh all use
// [List.Merge], so entries can arrive late, repeatedly or in any order. One rule then holds: a revocation stays in
// effect until it expires, or until it or a later revocation of its subject is lifted. The package reads no clock.
package revocation
