// Package committest checks the conditional writes that every kind of stream with a log must support. Each check needs
// a stream with one shard and no other writers.
package committest
