package service

import (
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// WatchSource is like Source.Subscribe for a cache. It begins with a snapshot if from is wire.StartEarliest or is no
// longer retained. The shape and the encode function convert changes and snapshot pages, and the shape must omit the
// keys that the source does not cover. Unlike other methods of Session, WatchSource may be called concurrently.
func (s *Session) WatchSource(src *Source, index uint32, from wire.Start, shape stream.Shape, encode func(*wire.CachePage) []byte) (*Subscription, *Watch, error) {
	t := &src.opened.target
	w := &Watch{retained: from.Kind == wire.StartEarliest, shape: shape, encode: encode, scan: wire.CacheScan{
		CacheRef: wire.CacheRef{TenantID: t.Tenant, Namespace: t.Namespace, Cache: t.Name},
		Shard:    index, Filter: wire.CacheFilter{Prefix: t.Key, Exact: !t.Prefix},
	}}
	w.scanCall = s.NewCall(Handlers[w.scan.MessageType()], &w.scan, 0)
	w.scanCall.LeaderWait = 0 // the caller retries
	sub, err := src.subscribe(index, stream.SubscribeOptions{Start: from, Shape: shape, Offsets: true, Lagged: true}, w, false)
	if err != nil {
		w.Release()
		return nil, nil, err
	}
	return sub, w, nil
}

// HasSnapshot reports whether a registered watch begins with a snapshot. w may be nil.
func (w *Watch) HasSnapshot() bool { return w != nil && (w.retained || w.Started.Resnapshot) }
