package wire

var hits = CacheRef{TenantID: "t", Namespace: "n", Cache: "hits"}

var _ = examples(
	&CounterAddTTL{CacheRef: hits, Key: "k", Delta: -1},
	&CounterExpire{CacheRef: hits, Key: "k", TTLMillis: new(uint64(0))},
	&CounterDelete{CacheRef: hits, Key: "k"},
	&CounterScan{CacheRef: hits, Shard: 1, Prefix: "p", From: "pa"},
	&CounterPage{Counters: []CounterEntry{{Key: "pa"}, {Key: "pb", Value: -1, ExpiresAtMillis: 2}}, Next: "pc"},
)
