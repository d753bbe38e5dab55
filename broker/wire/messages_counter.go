package wire

// FeatureHiCounterRemoval enables the messages that list, delete and expire counters. It is an extension to the base
// protocol.
const FeatureHiCounterRemoval FeaturesHi = 0x0000_2000

var _ = register(
	func() Message { return new(CounterAddTTL) },
	func() Message { return new(CounterExpire) },
	func() Message { return new(CounterDelete) },
	func() Message { return new(CounterScan) },
	func() Message { return new(CounterPage) },
)

// CounterAddTTL adds to a counter, and sets its TTL unless it has one. The response is CounterValue.
type CounterAddTTL struct {
	CacheRef

	Key       string `json:"key"`
	Delta     int64  `json:"delta"`
	TTLMillis uint64 `json:"ttl_ms"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "counter_add_ttl".
func (*CounterAddTTL) MessageType() string { return "counter_add_ttl" }

// Target implements ShardRequest.
func (m *CounterAddTTL) Target() Target { return m.target(m.Key) }

// CounterExpire replaces the TTL of an existing counter, or removes it if TTLMillis is nil. The response is
// CounterValue.
type CounterExpire struct {
	CacheRef

	Key       string  `json:"key"`
	TTLMillis *uint64 `json:"ttl_ms,omitempty"`
	RequestID uint64  `json:"request_id"`
}

// MessageType returns "counter_expire".
func (*CounterExpire) MessageType() string { return "counter_expire" }

// Target implements ShardRequest.
func (m *CounterExpire) Target() Target { return m.target(m.Key) }

// CounterDelete removes a counter. The response is a CounterValue with the removed value.
type CounterDelete struct {
	CacheRef

	Key       string `json:"key"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "counter_delete".
func (*CounterDelete) MessageType() string { return "counter_delete" }

// Target implements ShardRequest.
func (m *CounterDelete) Target() Target { return m.target(m.Key) }

// CounterScan lists a shard's counters whose names start with Prefix, beginning at the name From. The response is
// CounterPage.
type CounterScan struct {
	CacheRef

	Shard     uint32 `json:"shard"`
	Prefix    string `json:"prefix,omitempty"`
	From      string `json:"from,omitempty"`
	RequestID uint64 `json:"request_id"`
}

// MessageType returns "counter_scan".
func (*CounterScan) MessageType() string { return "counter_scan" }

// Target implements ShardRequest.
func (m *CounterScan) Target() Target {
	t := m.readTarget(m.Prefix)
	t.Keyed, t.Prefix, t.Shard = false, true, m.Shard
	return t
}

// CounterEntry is one counter. ExpiresAtMillis is 0 if the counter does not expire.
type CounterEntry struct {
	Key             string `json:"key"`
	Value           int64  `json:"value"`
	ExpiresAtMillis uint64 `json:"expires_at_millis,omitempty"`
}

// CounterPage contains counters in name order. Next is the From of the following page, and is empty on the last page.
type CounterPage struct {
	Counters  []CounterEntry `json:"counters,omitempty"`
	Next      string         `json:"next,omitempty"`
	RequestID uint64         `json:"request_id"`
}

// MessageType returns "counter_page".
func (*CounterPage) MessageType() string { return "counter_page" }
