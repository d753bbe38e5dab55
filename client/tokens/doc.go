// Package tokens lets an application's backend mint its users' tokens, and revoke them at sign-out.
//
// It signs with [auth.Mint], and links neither a broker nor the client. Its tokens and session IDs equal those of
// @felix/client/server, so a backend in one language can sign out a session of the other.
//
// # Invariants
//
//   - No text in a [Grant] acts as a wildcard, and an empty field never widens a grant.
//   - Every token has the claims sub, iat, exp and jti, which revocation needs.
//
// # Concurrency
//
// The package starts no goroutines. An Issuer is safe for concurrent use.
package tokens
