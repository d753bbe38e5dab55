package wire

import (
	"encoding/json"
	"errors"
	"fmt"
)

// FeatureHiCacheLog enables subscriptions to a cache's change log, CacheScan, the version in CacheOK and the expiry in
// CacheValue. It is an extension to the base protocol.
const FeatureHiCacheLog FeaturesHi = 0x0100_0000

// Values of ErrorDetail.Reason for cache errors.
const (
	ReasonCacheFull          = "cache_full"
	ReasonCacheKeyTooLarge   = "key_too_large"
	ReasonCacheValueTooLarge = "value_too_large"
	ReasonCounterOverflow    = "counter_overflow"
)

var _ = register(
	func() Message { return new(CachePut) },
	func() Message { return new(CacheGet) },
	func() Message { return new(CacheDelete) },
	func() Message { return new(CacheValue) },
	func() Message { return new(CachePutIf) },
	func() Message { return new(CacheDeleteIf) },
	func() Message { return new(CacheConditionResult) },
	func() Message { return new(CounterAdd) },
	func() Message { return new(CounterGet) },
	func() Message { return new(CounterValue) },
	func() Message { return new(CacheShards) },
	func() Message { return new(CacheShardsView) },
)

// CachePut sets a key. The response is CacheOK, or OK if the request has no RequestID.
type CachePut struct {
	CacheRef

	Key       string  `json:"key"`
	Value     []byte  `json:"value"`
	RequestID *uint64 `json:"request_id,omitempty"`
	TTLMillis *uint64 `json:"ttl_ms" wire:"nullable"`
}

// MessageType returns "cache_put".
func (*CachePut) MessageType() string { return "cache_put" }

// Target implements ShardRequest.
func (m *CachePut) Target() Target { return m.target(m.Key) }

// CacheGet reads a key. The response is CacheValue.
type CacheGet struct {
	CacheRef

	Key       string  `json:"key"`
	RequestID *uint64 `json:"request_id,omitempty"`
}

// MessageType returns "cache_get".
func (*CacheGet) MessageType() string { return "cache_get" }

// Target implements ShardRequest.
func (m *CacheGet) Target() Target { return m.readTarget(m.Key) }

// CacheDelete removes a key. The response is a CacheValue with the removed value.
type CacheDelete struct {
	CacheRef

	Key       string  `json:"key"`
	RequestID *uint64 `json:"request_id,omitempty"`
}

// MessageType returns "cache_delete".
func (*CacheDelete) MessageType() string { return "cache_delete" }

// Target implements ShardRequest.
func (m *CacheDelete) Target() Target { return m.target(m.Key) }

// CacheValue is the response to CacheGet and CacheDelete. Value is nil if the key is absent. ExpiresAtMillis requires
// FeatureHiCacheLog.
type CacheValue struct {
	CacheRef

	Key             string  `json:"key"`
	Value           []byte  `json:"value" wire:"nullable"`
	Version         *uint64 `json:"version,omitempty"`
	ExpiresAtMillis uint64  `json:"expires_at_millis,omitempty"`
	RequestID       *uint64 `json:"request_id,omitempty"`
}

// MessageType returns "cache_value".
func (*CacheValue) MessageType() string { return "cache_value" }

// CachePutIf sets a key only if the key is absent or has the version that Condition specifies. The response is
// CacheConditionResult.
type CachePutIf struct {
	CacheRef

	Key       string         `json:"key"`
	Value     []byte         `json:"value"`
	TTLMillis *uint64        `json:"ttl_ms,omitempty"`
	Condition CacheCondition `json:"condition"`
	RequestID uint64         `json:"request_id"`
}

// MessageType returns "cache_put_if".
func (*CachePutIf) MessageType() string { return "cache_put_if" }

// Target implements ShardRequest.
func (m *CachePutIf) Target() Target { return m.target(m.Key) }

// CacheDeleteIf removes a key if its version equals Version. The response is CacheConditionResult.
type CacheDeleteIf struct {
	CacheRef

	Key       string `json:"key"`
	Version   uint64 `json:"version"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "cache_delete_if".
func (*CacheDeleteIf) MessageType() string { return "cache_delete_if" }

// Target implements ShardRequest.
func (m *CacheDeleteIf) Target() Target { return m.target(m.Key) }

// CacheConditionResult is the outcome of a conditional write. Version is the key's version after the write, or nil if
// the key is absent.
type CacheConditionResult struct {
	Applied   bool    `json:"applied"`
	Version   *uint64 `json:"version,omitempty"`
	RequestID uint64  `json:"request_id"`
}

// MessageType returns "cache_condition_result".
func (*CacheConditionResult) MessageType() string { return "cache_condition_result" }

// CounterAdd adds to a counter. The response is CounterValue.
type CounterAdd struct {
	CacheRef

	Key       string `json:"key"`
	Delta     int64  `json:"delta"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "counter_add".
func (*CounterAdd) MessageType() string { return "counter_add" }

// Target implements ShardRequest.
func (m *CounterAdd) Target() Target { return m.target(m.Key) }

// CounterGet reads a counter. The response is CounterValue.
type CounterGet struct {
	CacheRef

	Key       string `json:"key"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "counter_get".
func (*CounterGet) MessageType() string { return "counter_get" }

// Target implements ShardRequest.
func (m *CounterGet) Target() Target { return m.readTarget(m.Key) }

// CounterValue is the response to a request for one counter. Value is nil if the counter does not exist.
// ExpiresAtMillis requires FeatureHiCacheLog or FeatureHiCounterRemoval.
type CounterValue struct {
	Value           *int64 `json:"value,omitempty"`
	ExpiresAtMillis uint64 `json:"expires_at_millis,omitempty"`
	RequestID       uint64 `json:"request_id"`
}

// MessageType returns "counter_value".
func (*CounterValue) MessageType() string { return "counter_value" }

// CacheShards requests a cache's shard count. The response is CacheShardsView.
type CacheShards struct {
	CacheRef

	RequestID uint64 `json:"request_id"`
}

// MessageType returns "cache_shards".
func (*CacheShards) MessageType() string { return "cache_shards" }

// CacheShardsView is the response to CacheShards. Shards is 0 for an unknown cache.
type CacheShardsView struct {
	Shards    uint32 `json:"shards"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "cache_shards_view".
func (*CacheShardsView) MessageType() string { return "cache_shards_view" }

func (m *CachePut) withDefaults() Message {
	c := *m
	c.Value = orEmpty(c.Value)
	return &c
}

func (m *CachePutIf) withDefaults() Message {
	c := *m
	c.Value = orEmpty(c.Value)
	return &c
}

func (r CacheRef) readTarget(key string) Target {
	t := r.target(key)
	t.Repeatable = true
	return t
}

// CacheCondition requires a key's version to equal Version. If Version is nil, it requires the key to be absent.
type CacheCondition struct {
	Version *uint64 `json:"version,omitempty"`
}

// MarshalJSON writes "absent" or {"version":n}.
func (c CacheCondition) MarshalJSON() ([]byte, error) {
	if c.Version == nil {
		return []byte(`"absent"`), nil
	}
	return fmt.Appendf(nil, `{"version":%d}`, *c.Version), nil
}

// UnmarshalJSON decodes the output of MarshalJSON.
func (c *CacheCondition) UnmarshalJSON(b []byte) error {
	type object CacheCondition
	*c = CacheCondition{}
	if string(b) != `"absent"` && (json.Unmarshal(b, (*object)(c)) != nil || c.Version == nil) {
		return errors.New(`condition must be "absent" or {"version":n}`)
	}
	return nil
}
