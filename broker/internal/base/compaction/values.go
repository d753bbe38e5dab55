package compaction

import "felix.dev/felix/internal/rules/shardplan"

// Survey summarizes a shard's values below an offset, so that most keys need no search there.
type Survey struct {
	Next uint64
	// Facts has the results of shardplan.Layout.ExplainStored for those values.
	Facts shardplan.Placement
}

// Value locates a record that is not a tombstone, with the fields that determine its rank. Brokers exchange it as JSON.
type Value struct {
	// Key is an index into the keys that were searched for.
	Key             int    `json:"key"`
	Offset          uint64 `json:"offset"`
	TimeMicros      int64  `json:"time_us"`
	HasProducerTime bool   `json:"producer_time,omitempty"`
}
