package cache

import (
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// EventShape encodes the changes that match Filter as cache_event messages.
type EventShape struct{ Filter wire.CacheFilter }

// Append implements stream.Shape.
func (s EventShape) Append(dst []byte, f *stream.Frame) ([]byte, error) {
	for i, record := range f.Records.All() {
		c, err := wire.ParseCacheChange(record)
		if err != nil {
			return dst, err
		}
		if c.Deleted {
			c.Value = nil
		}
		if s.Filter.Matches(c.Key) {
			dst = wire.AppendMessage(dst, &wire.CacheEvent{Key: string(c.Key), Value: c.Value, Offset: f.Base + uint64(i), ExpiresAtMillis: c.ExpiresAtMillis})
		}
	}
	return dst, nil
}

// RecordShape encodes each change that matches Filter as a binary event frame.
type RecordShape struct{ Filter wire.CacheFilter }

// Append implements stream.Shape.
func (s RecordShape) Append(dst []byte, f *stream.Frame) ([]byte, error) {
	for i, record := range f.Records.All() {
		c, err := wire.ParseCacheChange(record)
		if err != nil {
			return dst, err
		}
		if s.Filter.Matches(c.Key) {
			dst = wire.AppendRecord(wire.BeginOffsetFrame(dst, f.Base+uint64(i), 1, 4+len(record)), record)
		}
	}
	return dst, nil
}
