// Package admin implements the broker's HTTP admin API and its [Client]. The API serves
// probes and metrics, and manages streams, subscriptions and cluster membership.
// See docs/reference/admin-api.md for the endpoints and their permissions.
//
// The [Server] stores no broker state. It delegates to interfaces such as [Streams], [Subscriptions] and [Cluster],
// which package broker/internal/ops/adminapi implements.
//
// /healthz, /readyz, /metrics and /ui/ are unauthenticated. Every path under /v1 requires a
// bearer token or the operator's client certificate.
//
// # Invariants
//
//   - A response does not reveal whether an object exists unless the caller may access it.
//   - API errors are an [Error] in JSON, with a code and retry class. The text of an
//     unexpected error is logged and not returned.
//   - Stream creation is idempotent for the same request id. A repeated deletion returns
//     not_found, which a retry can treat as success.
//   - Size, connection and time limits apply before authentication.
//
// # Concurrency
//
// [Server.Serve] runs until its context is canceled and then waits for requests in flight.
// Handlers call the interfaces concurrently. A Client is safe for concurrent use.
package admin
