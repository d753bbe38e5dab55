package logpage

import (
	"slices"

	"felix.dev/felix/broker/seglog"
)

// Source is a log that can be copied as it is stored. *seglog.Log implements it.
type Source interface {
	RawRecords(from uint64, maxBytes int, buf []byte) ([]seglog.Record, []byte, error)
	CompactionMarks() seglog.CompactionMarks
}

// Read is like seglog.Log.RawRecords. It also returns marks that describe the records even if the log is compacted
// during the call.
func Read(log Source, from uint64, maxBytes int, buf []byte) ([]seglog.Record, seglog.CompactionMarks, []byte, error) {
	before := log.CompactionMarks()
	records, buf, err := log.RawRecords(from, maxBytes, buf)
	return records, before.Through(log.CompactionMarks()), buf, err
}

// IsCompacted reports whether r has a kind that only compaction creates.
func IsCompacted(r seglog.Record) bool {
	return r.Kind == seglog.KindCompacted || r.Kind == seglog.KindSparse
}

// Plain reports whether no record is compressed or compacted, so that every release can read the records.
func Plain(records ...seglog.Record) bool {
	return !slices.ContainsFunc(records, func(r seglog.Record) bool { return r.Compressed || IsCompacted(r) })
}

// Contents summarizes a page.
type Contents struct {
	Compressed, Compacted bool // whether any record is
	ExpandedBytes         int64
}

// Describe summarizes a page without validating or decompressing it. It stops at a malformed record header.
func Describe(page []byte) (c Contents) {
	for {
		r, rest, err := cutRecord(page)
		if err != nil {
			return c
		}
		c.Compressed = c.Compressed || r.Compressed
		c.Compacted = c.Compacted || IsCompacted(r)
		c.ExpandedBytes += int64(r.ExpandedSize())
		page = rest
	}
}
