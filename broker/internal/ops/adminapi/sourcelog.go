package adminapi

import (
	"cmp"
	"context"
	"fmt"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/shardstate"
)

// recordOverhead is at least the size of a record's header in a page.
const recordOverhead = 42

// readLog returns a page for a backup or a mirror. It confirms leadership before it reports an end at or below the
// requested offset. If the response has a shard count, its records survive a power loss.
func (req *logRequest) readLog(ctx context.Context, streams *registry.Registry, e *catalog.Entry, s *backend.Shard) (resp logResponse, _ error) {
	if e.Restore.Pending {
		return resp, restorePendingError()
	}
	if !req.Stored && shrinksToFit(&e.Spec) {
		return resp, fatalError(admin.CodeRefused, "a restore without the stream's compaction or storage compression could lose records to its size limit, "+
			"so reading its log requires page_version=2; upgrade the felix command")
	}
	if req.HoldTombstones {
		s.Cleaning().NoteCopy()
	}
	if s.Mark() <= req.Offset {
		if err := s.ConfirmMark(ctx); err != nil {
			return resp, err
		}
	}
	resp, end, err := req.readCommitted(s)
	if err != nil {
		return resp, err
	}
	if synced, err := s.SyncBelow(end); !synced {
		return resp, err // a mirror rejects a page without a shard count
	}
	resp.SealedEpoch, resp.IDs = s.SealedEpoch(), s.Tables().Len(shardstate.TableMessageIDs) > 0
	if newest := streams.Stored(req.Name.CatalogName()); newest != nil {
		resp.Shards = newest.Spec.Shards
	}
	return resp, nil
}

// readCommitted returns the requested page and the offset after its last record, which is 0 if it is empty.
func (req *logRequest) readCommitted(s *backend.Shard) (resp logResponse, end uint64, _ error) {
	oldest, mark := s.Oldest(), s.Mark()
	resp = logResponse{Oldest: min(oldest, mark), Next: mark, State: s.Tables().Revision() > 0}
	from := max(req.Offset, oldest)
	if max(from, req.WaitFor) >= mark {
		// A standby can end below its compaction point. A backup would then expect records up to that point.
		if c := describeCompaction(s, s.Segments.CompactionMarks()); c.Point <= mark {
			resp.Compaction = c
		}
		return resp, 0, nil
	}
	records, marks, err := req.readPage(s.Archive, from, mark)
	if err != nil {
		return resp, 0, err
	}
	if resp.Compaction = describeCompaction(s, marks); resp.Compaction.Point > 0 && !req.Stored {
		return resp, 0, fatalError(admin.CodeRefused, "the log is compacted, which requires page_version=2; upgrade the felix command")
	}
	resp.Records = logpage.Append(nil, records...)
	s.Segments.WriteBehind() // a Raft snapshot's large sync would add to a mirror's lag
	return resp, records[len(records)-1].Next(), nil
}

// readPage returns at least one of the records in [from, end), and up to the requested size. The first record may only
// overlap the copy, so the second can exceed that size too, provided that the page can be imported.
// If the request has no size, as in a backup, the page is the result of one read.
func (req *logRequest) readPage(log backend.Archive, from, end uint64) (page []seglog.Record, marks seglog.CompactionMarks, _ error) {
	maxBytes := cmp.Or(req.MaxBytes, logpage.TargetBytes)
	for size, expanded := 0, 0; from < end && (len(page) < 2 || size < maxBytes); {
		records, read, err := req.readRecords(log, from, max(1, min(maxBytes-size, logpage.TargetBytes)))
		if err == nil && (len(records) == 0 || records[0].Base >= end) {
			err = fmt.Errorf("the local log lacks committed offset %d", from)
		}
		switch {
		case len(page) > 1 && (err != nil || read != marks): // combined marks could make the copy rule reject the page
			return page, marks, nil //nolint:nilerr // the next read reports the error
		case err != nil:
			return nil, marks, err
		case len(page) == 0:
			marks = read
		}
		marks = marks.Through(read)
		for _, r := range records {
			size += recordOverhead + len(r.Frame)
			expanded += recordOverhead + max(len(r.Frame), r.ExpandedSize())
			if r.Base >= end || len(page) > 0 && expanded > logpage.MaxBytes || len(page) > 1 && size > maxBytes {
				return page, marks, nil
			}
			page, from = append(page, r), r.Next()
		}
		if req.MaxBytes == 0 {
			break
		}
	}
	return page, marks, nil
}

// readRecords reads the log once, in the requested page version.
func (req *logRequest) readRecords(log backend.Archive, from uint64, maxBytes int) ([]seglog.Record, seglog.CompactionMarks, error) {
	records, marks, err := log.StoredRecords(from, maxBytes)
	if err == nil && !req.Stored && !logpage.Plain(records...) {
		records, err = log.Records(from, maxBytes)
	}
	if err != nil {
		return nil, marks, err
	}
	records, err = seglog.RecordsFrom(records, from)
	return records, marks, err
}

// shrinksToFit reports whether a stream's size limit would delete more records without the settings that the backups of
// earlier releases omit.
func shrinksToFit(spec *catalog.StreamSpec) bool {
	return (spec.Compaction.Enabled || spec.StorageCompression != "") && spec.Retention.MaxBytes > 0 && spec.Retention.OnFull != catalog.RejectNew
}

// describeCompaction combines a log's marks with the shard's state, because an imported log has no marks until it is cleaned.
func describeCompaction(s *backend.Shard, marks seglog.CompactionMarks) logCompaction {
	point, purged := max(marks.Point, s.Tables().Compaction().Before), s.Tables().PurgedBeforeRestore()
	if point == 0 {
		return logCompaction{}
	}
	return logCompaction{Point: point, Cleaned: max(marks.Cleaned, purged), Purged: max(marks.Purged, purged), LogBytes: s.Info().LogBytes}
}

// ReadBounds implements admin.StandbyLogs.
func (a Backups) ReadBounds(ctx context.Context, shard admin.ShardRef) (admin.LogBounds, error) {
	req, err := a.newLogRequest(ctx, shard, opBounds)
	if err != nil {
		return admin.LogBounds{}, err
	}
	resp, err := a.dispatch(ctx, req)
	return resp.Bounds, err
}

func readBounds(ctx context.Context, s *backend.Shard) (logResponse, error) {
	oldest := min(s.Oldest(), s.Mark()) // before the state, so that the headers are not those of an earlier trim
	view, err := s.ReadState(ctx)
	trim, _ := view.Get(shardstate.TableShard, shardstate.KeyTrim)
	c := describeCompaction(s, s.Segments.CompactionMarks())
	return logResponse{Bounds: admin.LogBounds{
		Oldest: max(oldest, trim.Version), Trimmed: trim.Version, TrimHeaders: trim.Value, Compacted: c.Point, Purged: c.Purged,
		Kept: view.Kept().Below(c.Purged).Encode(), // a promoted standby checks the later tombstones against its own shards
	}}, err
}
