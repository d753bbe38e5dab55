// Package keymodel compares a stream's clients with a model of a stream that has one shard.
//
// Each key has one publisher at a time, which numbers the key's records from 1. A stream with one shard stores and
// delivers those numbers once and in order, so the model needs only a counter for each key. It knows nothing about
// shards, routing or epochs.
package keymodel
