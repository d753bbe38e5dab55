// Package transfer moves an unreplicated durable shard between brokers. The destination copies the log and the state
// while the owner still serves the shard. It then asks the owner to fence the shard, which stops writes, and copies the
// remainder. The catalog then makes the destination the owner in the next epoch.
//
// The owner cancels a move whose handover stalls. Each broker deletes the copies that finished and cancelled moves
// leave on its disk.
//
// Records travel over the fetch protocol that replicas use. docs/internals/formats/fetch.md
// describes it and the fallback for earlier releases.
package transfer
