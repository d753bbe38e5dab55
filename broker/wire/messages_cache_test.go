package wire

import (
	"bytes"
	"testing"
)

var (
	exampleCache = CacheRef{TenantID: "t", Namespace: "n", Cache: "c"}

	_ = examples(
		&CachePut{CacheRef: exampleCache, Key: "k", Value: []byte{}, TTLMillis: new(uint64), RequestID: new(uint64)},
		&CacheGet{CacheRef: exampleCache, Key: "k"}, &CacheDelete{CacheRef: exampleCache, Key: "k"}, &CacheValue{CacheRef: exampleCache, Key: "k"},
		&CachePutIf{CacheRef: exampleCache, Value: []byte("v"), Condition: CacheCondition{Version: new(uint64)}},
		&CacheDeleteIf{CacheRef: exampleCache, Version: 3}, &CacheConditionResult{Version: new(uint64)},
		&CounterAdd{CacheRef: exampleCache, Delta: -1}, &CounterGet{CacheRef: exampleCache}, &CounterValue{Value: new(int64)},
		&CacheShards{CacheRef: exampleCache}, &CacheShardsView{Shards: 2},
		&CacheWatch{CacheRef: exampleCache, Prefix: new(""), FromOffset: new(uint64)}, &CacheWatchStarted{RetainedCount: new(uint64)},
		&CacheEvent{Key: "k", Value: []byte{}}, &CacheWatchLagged{ResumeFrom: 4},
		&CacheScan{CacheRef: exampleCache, Filter: CacheFilter{Prefix: "p"}, Cursor: &CacheCursor{Key: "k"}},
		&CachePage{Entries: []CacheEvent{{Key: "k", Value: []byte("v")}}, Total: 1},
	)
)

func TestCacheConditionJSON(t *testing.T) {
	for text, valid := range map[string]bool{`"absent"`: true, `{"version":0}`: true, `{}`: false, `"present"`: false, `{"version":-1}`: false} {
		var c CacheCondition
		err := c.UnmarshalJSON([]byte(text))
		if again, _ := c.MarshalJSON(); (err == nil) != valid || valid && string(again) != text {
			t.Errorf("%s: got %s, %v", text, again, err)
		}
	}
}

func FuzzCacheChange(f *testing.F) {
	f.Add(AppendCacheChange(nil, CacheChange{Key: []byte("k"), ExpiresAtMillis: 7, Value: []byte("v")}))
	f.Add(AppendCacheChange(nil, CacheChange{Deleted: true}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, err := ParseCacheChange(b); err == nil && !bytes.Equal(AppendCacheChange(nil, c), b) {
			t.Errorf("%q decodes to %+v", b, c)
		}
	})
}
