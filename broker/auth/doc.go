// Package auth verifies bearer tokens and authorizes the resulting [Principal].
//
// Tokens are JWTs in JWS compact form, and Ed25519 is the only accepted algorithm. Public
// keys belong to a tenant. A token is verified only against the keys of the tenant that it
// claims, so one tenant's key cannot authenticate another tenant. Permissions are grants of
// the form action:resource. There are no deny rules, and an unrecognized permission grants
// nothing.
//
// A [Judge] is an external authorizer for principals from another source, such as package
// kubeauth. Its decisions can change while a client is connected.
//
// The package has no user database, token service or sessions. It includes token minting
// and key files so that a standalone broker, the CLI and tests need no other service.
//
// # Invariants
//
//   - A verified token is cached only while it is valid and the key set that verified it is
//     current. Removing a key takes effect at the next check, without waiting for tokens to
//     expire.
//   - Accepted and rejected tokens have separate size-limited caches, so invalid tokens
//     cannot evict valid ones.
//   - A permission check takes time linear in the grants for the action and the length of
//     the resource, for any pattern.
//   - If a key file cannot be read or parsed, the last valid key set stays in use and the
//     error is reported.
//
// # Concurrency
//
// The package starts no goroutines. Verifier, FileKeys, StaticKeys and Principal are safe
// for concurrent use. Verify may read a key file on the calling goroutine, by default at
// most once per second per tenant.
package auth
