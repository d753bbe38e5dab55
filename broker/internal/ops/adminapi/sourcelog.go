package adminapi

import (
	"context"
	"fmt"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/shardstate"
)

// recordOverhead is at least the size of a record's header in a page.
const recordOverhead = 42

// readForMirror is like readLog with stored records, but a standby can rely on the page: its records survive a power
// loss, and an end at or below the requested offset is not that of a deposed leader.
func (req *logRequest) readForMirror(ctx context.Context, streams *registry.Registry, s *backend.Shard) (resp logResponse, err error) {
	if s.Mark() <= req.Offset {
		if err := s.ConfirmMark(ctx); err != nil {
			return resp, err
		}
	}
	resp = logResponse{Oldest: s.Oldest(), Next: s.Mark(), State: s.Tables().Revision() > 0}
	resp.Oldest = min(resp.Oldest, resp.Next)
	marks := s.Segments.CompactionMarks()
	if from := max(req.Offset, resp.Oldest); max(from, req.WaitFor) < resp.Next {
		var records []seglog.Record
		if records, marks, err = readPage(s.Archive, from, resp.Next, req.MaxBytes); err == nil && s.CommitsBeforeSync.Load() {
			err = s.Segments.Sync()
		}
		resp.Records = logpage.Append(nil, records...)
		s.Segments.WriteBehind() // a Raft snapshot's large sync would add to the lag
	}
	resp.Compaction, resp.SealedEpoch = describeCompaction(s, marks), s.SealedEpoch()
	if e := streams.Stored(req.Name.CatalogName()); e != nil {
		resp.Shards = e.Spec.Shards
	}
	return resp, err
}

// readPage returns up to maxBytes of the records in [from, end). The first record may only overlap the standby, so the
// second can exceed maxBytes too, provided that the page can be imported.
func readPage(log backend.Archive, from, end uint64, maxBytes int) (page []seglog.Record, marks seglog.CompactionMarks, _ error) {
	for size, expanded := 0, 0; from < end && (len(page) < 2 || size < maxBytes); {
		records, read, err := log.StoredRecords(from, max(1, min(maxBytes-size, logpage.TargetBytes)))
		if err == nil {
			records, err = seglog.RecordsFrom(records, from)
		}
		if err == nil && len(records) == 0 {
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
	}
	return page, marks, nil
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

func readBounds(ctx context.Context, s *backend.Shard) (admin.LogBounds, error) {
	oldest := min(s.Oldest(), s.Mark()) // before the state, so that the headers are not those of an earlier trim
	view, err := s.ReadState(ctx)
	trim, _ := view.Get(shardstate.TableShard, shardstate.KeyTrim)
	c := describeCompaction(s, s.Segments.CompactionMarks())
	return admin.LogBounds{
		Oldest: max(oldest, trim.Version), Trimmed: trim.Version, TrimHeaders: trim.Value, Compacted: c.Point, Purged: c.Purged,
		Kept: view.Kept().Below(c.Purged).Encode(), // a promoted standby checks the later tombstones against its own shards
	}, err
}
