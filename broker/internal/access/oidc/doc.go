// Package oidc verifies JWTs from OpenID Connect issuers and maps their claims to permissions.
//
// # Invariants
//
//   - Requests go only to configured URLs and to the jwks_uri that discovery returns, never to a URL in a token.
//   - A failed fetch leaves the previous keys in use. An unreachable issuer does not prevent start-up.
//   - A token signed with a cached key is verified without a request. Other tokens share rate-limited fetches.
//   - A token is valid only for a tenant that trusts both its issuer and its audience.
//
// # Concurrency
//
// Verifier is safe for concurrent use. It runs one goroutine per key set until Close.
package oidc
