// Package prefetch loads a known set of objects into the CPU cache in parallel.
//
// A write to a rarely used connection follows about 25 pointers, and each one misses the cache and the TLB in turn. A List
// records the addresses once, so that those misses overlap. An address is only a hint to the processor: it keeps no object
// alive, and a stale address is harmless.
package prefetch
