package pglog

import (
	"context"
	"fmt"
	"slices"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// metadataSchemaVersion is the first schema version that stores keys, headers and publishers.
const metadataSchemaVersion = 3

const publishMetadataSQL = "SELECT log_offset, outcome, expected FROM felix.publish($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)"

func hasMetadata(p *stream.Publish) bool { return len(p.Records.Meta) > 0 }

// needsMetadata reports whether a publish must not be stored without its metadata. The keys of a batch that names its
// shard are data, unlike routing keys.
func needsMetadata(p *stream.Publish) bool {
	if p.Records.Meta.HasHeaders() {
		return true
	}
	if p.Shard == nil || p.Keyed {
		return false
	}
	attributes := p.Records.Meta.Reader(0)
	for range p.Records.Count {
		if attributes.Next().Keyed {
			return true
		}
	}
	return false
}

// publishAll queues the batch with the statement that the schema version supports. Below metadataSchemaVersion, keys
// and publisher identities are not stored, and publishes that need their metadata are rejected.
func (l *Log) publishAll(ctx context.Context, tx *transaction, batch []*stream.Publish, results []stream.Result) error {
	version, metadata := int(tx.pool.version.Load()), slices.ContainsFunc(batch, hasMetadata)
	if metadata && version < metadataSchemaVersion { // the schema may have been migrated since the last check
		var err error
		if version, _, err = readSchemaVersion(ctx, queryFunc(tx.query)); err != nil {
			return fmt.Errorf("%w: %w", errUnavailable, err)
		}
	}
	accepted, written := make([]*stream.Publish, 0, len(batch)), make([]*stream.Result, 0, len(batch))
	for i, p := range batch {
		if metadata && version < metadataSchemaVersion && needsMetadata(p) {
			results[i].Err = stream.MetadataError(wire.CodeFeatureNotEnabled, "keys and headers require a newer database schema: run 'felix postgres migrate'")
		} else {
			accepted, written = append(accepted, p), append(written, &results[i])
		}
	}
	switch {
	case metadata && version >= metadataSchemaVersion:
		tx.queue(l.publishStatement(accepted, written, publishMetadataSQL, metadataColumns(accepted)...))
	case len(accepted) > 0:
		tx.queue(l.publishStatement(accepted, written, publishSQL))
	}
	return nil
}

// metadataColumns returns a copy of the keys and headers of each record, and the publisher of each batch.
func metadataColumns(batch []*stream.Publish) []any {
	var keys, headers [][]byte
	publishers := make([][]byte, len(batch))
	for i, p := range batch {
		attributes := slices.Clone(p.Records.Meta).Reader(0)
		for range p.Records.Count {
			a := attributes.Next()
			keys, headers, publishers[i] = append(keys, a.Key), append(headers, a.Headers), a.Publisher
		}
	}
	return []any{keys, headers, publishers}
}

// storedSize returns the size in bytes of a publish in the database, where each row stores its own key and headers.
func storedSize(p *stream.Publish) int {
	size := len(p.Records.Bytes)
	if hasMetadata(p) {
		attributes := p.Records.Meta.Reader(0)
		for range p.Records.Count {
			a := attributes.Next()
			size += len(a.Key) + len(a.Headers)
		}
	}
	return size
}

// appendAttributes adds the attributes of the run's next record. A run whose records share one time and have no other
// attributes gets no metadata, so that subscribers can share its frame unchanged.
func (r *run) appendAttributes(a wire.Attributes) {
	if a.TimeMicros == r.lastTime {
		a.TimeMicros = 0
	} else {
		r.lastTime = a.TimeMicros
	}
	if string(a.Publisher) == r.publisher {
		a.Publisher = nil
	} else {
		r.publisher, a.Publisher = string(a.Publisher), append([]byte{}, a.Publisher...)
	}
	if len(r.records.Meta) == 0 {
		if a.TimeMicros == 0 && a.Publisher == nil && !a.Keyed && len(a.Headers) == 0 {
			return
		}
		r.records.Meta = r.records.Meta.Append(r.records.Count, wire.Attributes{})
	}
	r.records.Meta = r.records.Meta.Append(1, a)
}
