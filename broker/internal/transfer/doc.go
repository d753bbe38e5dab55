// Package transfer moves a Durable shard between brokers. The destination copies the log
// while the owner serves it, has the owner fence the shard, and copies the remainder. The
// catalog then makes the destination the owner in the next epoch.
//
// Records travel over the fetch protocol that replicas use. docs/internals/formats/fetch.md
// describes it and the fallback for earlier releases.
package transfer
