// Package ttlcache is an LRU cache whose entries each have an expiry time. It wraps golang-lru, whose own expiring
// cache has one lifetime for all entries, reads the system clock and starts a goroutine.
//
// A Cache is not safe for concurrent use.
package ttlcache
