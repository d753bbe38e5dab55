package main

// limit is a lower value for a constant. The workload must stay within the guarantees that the value leaves.
type limit struct {
	file, constant string
	value          int
}

// limitExplorers must pass with the lower values.
var limitExplorers = []finder{explorer("TestExplore"), explorer("TestExploreStorage")}

var limits = []limit{
	{"broker/catalog/catalog.go", "defaultMaxTombstones", 1},
	{"broker/catalog/state.go", "maxDeletedIncarnations", 2},
	{"broker/catalog/state.go", "maxRemovedInstances", 2},
	{"broker/cluster/rebalance.go", "maxCopies", 1},
	{"broker/internal/state/cache/machine.go", "expireBatch", 1},
	{"broker/internal/state/groups/limits.go", "maxControlSpans", 1},
	{"broker/internal/state/groups/limits.go", "maxFrontierHeads", 5},
	{"broker/internal/state/groups/limits.go", "maxFrontierReadBytes", 256},
	{"broker/internal/state/groups/limits.go", "maxOpen", 4},
	{"broker/internal/state/groups/limits.go", "maxOrderedOpen", 8},
	{"broker/internal/state/groups/limits.go", "maxReclaims", 1},
	{"broker/internal/base/lineage/history.go", "MaxTerms", 6},
	{"broker/quorum/admission.go", "maxAdmittedLeaders", 2},
	{"broker/quorum/inbound.go", "maxDisconnected", 1},
	{"broker/quorum/inbox.go", "maxInboxRequests", 3},
	{"broker/quorum/transport.go", "maxRequestBytes", 1 << 10},
	{"broker/replica/fetchserve.go", "maxConcurrentFetches", 1},
	{"broker/replica/restore.go", "maxConcurrentLogs", 1},
	{"broker/stream/keycursor.go", "maxPieceMatches", 2},
	{"broker/stream/keyfeed.go", "maxQuietRanges", 2},
	{"broker/stream/keymatch.go", "maxLookups", 2},
	{"broker/stream/messageids.go", "MaxMessageIDs", 100},
	{"broker/stream/producerwindow.go", "dedupWindow", 4},
	{"broker/stream/producertable.go", "maxProducers", 3},
	{"broker/stream/queue.go", "maxGroupPublishes", 2},
	{"broker/wal/config.go", "defaultBatchBytes", 4 << 10},
	{"broker/wal/config.go", "defaultCacheBytes", 4 << 10},
	{"internal/format/statelog/open.go", "maxSegmentBytes", 4 << 10},
}
