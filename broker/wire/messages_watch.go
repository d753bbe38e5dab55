package wire

var _ = register(
	func() Message { return new(CacheWatch) },
	func() Message { return new(CacheWatchStarted) },
	func() Message { return new(CacheEvent) },
	func() Message { return new(CacheWatchLagged) },
	func() Message { return new(CacheScan) },
	func() Message { return new(CachePage) },
)

// CacheWatch subscribes to the changes of a key, or of a prefix in one shard. With Retained, the broker sends the
// current values first.
type CacheWatch struct {
	CacheRef

	Key        *string `json:"key,omitempty"`
	Prefix     *string `json:"prefix,omitempty"`
	Shard      *uint32 `json:"shard,omitempty"`
	FromOffset *uint64 `json:"from_offset,omitempty"`
	Retained   bool    `json:"retained,omitempty"`
}

// MessageType returns "cache_watch".
func (*CacheWatch) MessageType() string { return "cache_watch" }

// CacheWatchStarted confirms a CacheWatch. Resnapshot is set if FromOffset is no longer retained. The broker then sends
// the current values instead of the requested history.
type CacheWatchStarted struct {
	SubscriptionID uint64  `json:"subscription_id"`
	ResumeOffset   uint64  `json:"resume_offset"`
	Resnapshot     bool    `json:"resnapshot,omitempty"`
	RetainedCount  *uint64 `json:"retained_count,omitempty"`
}

// MessageType returns "cache_watch_started".
func (*CacheWatchStarted) MessageType() string { return "cache_watch_started" }

// CacheEvent is a change or a current value. Value is nil for a delete.
type CacheEvent struct {
	Key             string `json:"key"`
	Value           []byte `json:"value,omitzero"`
	Offset          uint64 `json:"offset"`
	ExpiresAtMillis uint64 `json:"expires_at_millis,omitempty"`
}

// MessageType returns "cache_event".
func (*CacheEvent) MessageType() string { return "cache_event" }

// CacheWatchLagged ends a watch that fell too far behind. The client can watch again from the offset ResumeFrom.
type CacheWatchLagged struct {
	ResumeFrom uint64 `json:"resume_from"`
}

// MessageType returns "cache_watch_lagged".
func (*CacheWatchLagged) MessageType() string { return "cache_watch_lagged" }

// CacheScan reads a page of a shard's snapshot, in key order. Without Cursor it takes a new snapshot.
// It requires FeatureHiCacheLog, and the response is CachePage.
type CacheScan struct {
	CacheRef

	Shard     uint32       `json:"shard"`
	Filter    CacheFilter  `json:"filter,omitzero"`
	Cursor    *CacheCursor `json:"cursor,omitempty"`
	RequestID uint64       `json:"request_id"`
}

// MessageType returns "cache_scan".
func (*CacheScan) MessageType() string { return "cache_scan" }

// CachePage is one page of a snapshot that includes all changes before Offset. Total is the number of entries on all
// pages, and is set only on the first page. Next is nil on the last page.
type CachePage struct {
	Entries   []CacheEvent `json:"entries,omitempty"`
	Offset    uint64       `json:"offset"`
	Total     uint64       `json:"total,omitempty"`
	Next      *CacheCursor `json:"next,omitempty"`
	RequestID uint64       `json:"request_id"`
}

// MessageType returns "cache_page".
func (*CachePage) MessageType() string { return "cache_page" }

// Target implements ShardRequest.
func (m *CacheScan) Target() Target {
	t := m.readTarget(m.Filter.Prefix)
	t.Keyed, t.Prefix, t.Shard = m.Filter.Exact, !m.Filter.Exact, m.Shard
	return t
}

// CacheCursor is a position in a snapshot. If the leader no longer has the snapshot, CacheScan
// returns SubscribeCursorError.
type CacheCursor struct {
	Offset uint64 `json:"offset"`
	// AtMillis is the snapshot's time in Unix milliseconds. All pages omit the entries that had expired by then.
	AtMillis uint64 `json:"at_millis"`
	Key      string `json:"key"`
}
