package pglog

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgtype"

	"felix.dev/felix/broker/wire"
)

// Limits of one read from the database. The record that crosses pageBytes is still included.
const (
	pageRows  = 512
	pageBytes = 1 << 20
)

// readSQL reads a page. readWithoutMetadataSQL does so for schemas before metadataSchemaVersion. It also returns the
// schema version, so that the first read after a migration switches to readSQL and does not miss record metadata.
var (
	readSQL = fmt.Sprintf(readTemplate, "0", "key, headers, publisher",
		" + coalesce(octet_length(key), 0) + coalesce(octet_length(headers), 0)")
	readWithoutMetadataSQL = fmt.Sprintf(readTemplate, "(SELECT max(version) FROM felix.schema_versions)",
		"NULL::bytea AS key, NULL::bytea AS headers, NULL::bytea AS publisher", "")
)

// readTemplate reads a stream's status and its records from an offset, in one snapshot and by index. It returns at
// least one record even if that exceeds the byte limit, and omits a payload that does not fit in a frame. $7 is the
// offset of the last served record, whose append time is used to detect a rollback.
const readTemplate = `
SELECT s.id, s.next_offset, s.records_end, s.oldest, s.bytes, s.dropped, s.known, r.log_offset, r.at, r.size, r.payload, r.key, r.headers, r.publisher, %s
FROM (
	SELECT h.id, greatest(h.lowest, t.oldest_offset, n.log_offset + 1) AS next_offset, coalesce(n.log_offset + 1, 0) AS records_end,
		coalesce(t.oldest_offset, 0) AS oldest, greatest(n.total - coalesce(t.bytes, 0), 0) AS bytes, h.dropped,
		(SELECT (extract(epoch FROM k.at) * 1000000)::bigint FROM felix.records k WHERE k.stream = h.id AND k.log_offset = $7) AS known
	FROM felix.streams h LEFT JOIN felix.retained t ON t.stream = h.id
	LEFT JOIN LATERAL (SELECT q.log_offset, q.total FROM felix.records q WHERE q.stream = h.id ORDER BY q.log_offset DESC LIMIT 1) n ON true
	WHERE h.name = $1
	OFFSET 0
) s
LEFT JOIN LATERAL (
	SELECT p.log_offset, (extract(epoch FROM p.at) * 1000000)::bigint AS at, p.size, CASE WHEN p.size <= $6 THEN p.payload END AS payload,
		p.key, p.headers, p.publisher
	FROM (
		SELECT q.*, sum(q.size) OVER (ORDER BY q.log_offset) AS total
		FROM (
			SELECT log_offset, at, payload, %s, octet_length(payload)::bigint%s AS size FROM felix.records
			WHERE stream = s.id AND log_offset >= $2 AND log_offset < $3 ORDER BY log_offset LIMIT $4
		) q
	) p
	WHERE p.total - p.size < $5
) r ON true
ORDER BY r.log_offset`

// page is a range of a stream, read in one database snapshot.
type page struct {
	id           int64
	from         uint64 // the requested offset
	to           uint64 // exclusive end of the offset range that the page covers; runs has every record in that range
	next, oldest uint64
	recordsEnd   uint64 // the offset after the stream's newest record, or 0 if it has none
	bytes        int64
	dropped      bool
	markTime     pgtype.Int8 // append time of the record before read's mark argument; null if there is none
	runs         []run
	records      int
	size         int64
	newest       int64                // append time of the page's last record
	tooLarge     *RecordTooLargeError // set if the page ends because the next record does not fit in a frame
}

// run is a sequence of records with consecutive offsets.
type run struct {
	base      uint64
	firstTime int64 // append time of the first record, in microseconds
	records   wire.Records

	lastTime  int64  // append time of the last record
	publisher string // publisher of the last record
}

func (r *run) end() uint64 { return r.base + uint64(r.records.Count) }

// Limits at which a page starts a new run. Each run becomes one history frame or one batch in the tail ring.
const (
	runRecords = 64
	runBytes   = 256 << 10
)

func (p *page) add(offset uint64, a wire.Attributes, payload []byte) {
	at, size := a.TimeMicros, len(payload)+len(a.Key)+len(a.Headers)
	n := len(p.runs)
	if n == 0 || p.runs[n-1].end() != offset || p.runs[n-1].records.Count >= runRecords ||
		p.runs[n-1].records.Size()+size > runBytes {
		p.runs = append(p.runs, run{base: offset, firstTime: at, lastTime: at})
		n++
	}
	r := &p.runs[n-1]
	r.appendAttributes(a)
	r.records.Bytes = wire.AppendRecord(r.records.Bytes, payload)
	r.records.Count++
	p.records++
	p.size += int64(size)
	p.newest = at
	p.to = offset + 1
}

// read reads a page of the offsets [from, below), limited by rows and bytes. It also sets page.markTime to the append
// time of the record at offset mark-1.
func (p *pool) read(ctx context.Context, stream string, from, below uint64, rows int, bytes int64, mark uint64) (*page, error) {
	out := &page{from: from, to: from}
	sql := readSQL
	if p.version.Load() < metadataSchemaVersion {
		sql = readWithoutMetadataSQL
	}
	var next, recordsEnd, oldest int64
	var offset, at, size pgtype.Int8
	var payload, key, headers, publisher pgtype.DriverBytes
	var version int32
	columns := []any{
		&out.id, &next, &recordsEnd, &oldest, &out.bytes, &out.dropped, &out.markTime, &offset, &at, &size, &payload, &key, &headers, &publisher, &version,
	}
	found, count := false, 0
	addRow := func() error {
		found, out.next, out.recordsEnd, out.oldest = true, uint64(next), uint64(recordsEnd), uint64(oldest)
		if !offset.Valid || out.tooLarge != nil {
			return nil //nolint:nilerr // the page reports the error
		}
		if payload == nil {
			out.tooLarge = &RecordTooLargeError{Stream: stream, Offset: uint64(offset.Int64), Bytes: size.Int64}
			out.to = uint64(offset.Int64)
			return nil
		}
		count++
		out.add(uint64(offset.Int64), wire.Attributes{
			TimeMicros: at.Int64, Publisher: publisher, Keyed: key != nil, Key: key, Headers: wire.Headers(headers),
		}, payload)
		return nil
	}
	args := []any{stream, int64(from), int64(min(below, maxOffset)), rows, bytes, int64(wire.MaxRecord), int64(mark) - 1}
	if err := p.query(ctx, statement{sql, args, scanEach(columns, addRow)}); err != nil {
		return nil, fmt.Errorf("pglog: read: %w", err)
	}
	if version >= metadataSchemaVersion {
		p.version.Store(version)
		return p.read(ctx, stream, from, below, rows, bytes, mark)
	}
	if !found {
		return nil, fmt.Errorf("%w (%q)", ErrNoStream, stream)
	}
	// If no limit was reached, the rest of the range contains no records.
	if end := min(below, out.next); out.tooLarge == nil && count < rows && out.size < bytes && out.to < end {
		out.to = end
	}
	return out, nil
}

// maxOffset is the largest offset that fits in a bigint.
const maxOffset = 1<<63 - 1
