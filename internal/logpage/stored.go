package logpage

import (
	"slices"

	"felix.dev/felix/broker/seglog"
)

// Source is a log that can be copied as it is stored. *seglog.Log implements it.
type Source interface {
	StoredRecords(from uint64, maxBytes int, buf []byte) ([]seglog.Record, []byte, error)
	CompactionMarks() seglog.CompactionMarks
}

// Read is like seglog.Log.StoredRecords. It also returns marks that describe the records even if the log is compacted
// during the call.
func Read(log Source, from uint64, maxBytes int, buf []byte) ([]seglog.Record, seglog.CompactionMarks, []byte, error) {
	before := log.CompactionMarks()
	records, buf, err := log.StoredRecords(from, maxBytes, buf)
	return records, before.Through(log.CompactionMarks()), buf, err
}

// Plain reports whether no record is compressed or compacted, so that every release can read the records.
func Plain(records ...seglog.Record) bool {
	return !slices.ContainsFunc(records, func(r seglog.Record) bool { return r.Compressed || r.Kind == seglog.KindCompacted })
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
		c.Compacted = c.Compacted || r.Kind == seglog.KindCompacted
		c.ExpandedBytes += int64(r.ExpandedSize())
		page = rest
	}
}
