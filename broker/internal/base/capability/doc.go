// Package capability decides which stored and replicated formats a broker may write.
//
// Each [Capability] has a format [Version]. A broker supports every version up to [Latest], and
// a deployment has a finalized version. A [Gate] compares the two. The owner of the gate stores
// the finalized version: package cluster for a member, and package metadata for a standalone
// broker. See docs/internals/capabilities.md.
//
// # Invariants
//
//   - The finalized version never falls.
//   - A version is stored before its capabilities are enabled.
//   - A released capability keeps its version.
//
// # Concurrency
//
// A Gate is safe for concurrent use. The package starts no goroutines.
package capability
