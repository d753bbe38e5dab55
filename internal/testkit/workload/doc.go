// Package workload has the publishers, subscribers and consumers that the explorers and the chaos scenarios run through
// their faults. It records what they observe in a history, which package history checks.
//
// The package starts no goroutines and never pauses: the caller paces each client and supplies its random source. The
// order of random draws is part of every explorer's seed.
//
// A Workload is safe for concurrent use. A Publisher is not.
package workload
