package adminapi

import (
	"context"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/state/groups"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/logpage"
)

// maxGaps limits a shard's offset gaps; an import that exceeds it is rejected. Each earlier restore or recovery
// left one gap. The time to append and reopen grows quadratically with the gaps, and blocks the Raft group.
const maxGaps = 1000

// restorePage appends a page of a backup.
func (req *logRequest) restorePage(ctx context.Context, e *catalog.Entry, s *backend.Shard) (resp logResponse, _ error) {
	if !e.Restore.Pending {
		return resp, notRestoringError(e)
	}
	records, err := logpage.Parse(req.Records)
	if err != nil {
		return resp, fatalError(admin.CodeInvalidRequest, "%v", err)
	}
	if n := len(records); n > 0 && records[n-1].Next() >= e.Restore.ResumeOffset {
		return resp, fatalError(admin.CodeInvalidRequest, "the records reach the resume offset %d", e.Restore.ResumeOffset)
	}
	if err := checkGaps(records, s.GapCount(), s.Mark()); err != nil {
		return resp, err
	}
	resp.Next, err = s.Archive.Import(ctx, stream.Import{Records: records})
	return resp, err
}

// finishRestore fits the shard's state to its restored records, and skips to the resume offset.
func (req *logRequest) finishRestore(ctx context.Context, e *catalog.Entry, s *backend.Shard) (resp logResponse, err error) {
	resume, mark := e.Restore.ResumeOffset, s.Mark()
	if !e.Restore.Pending && resume == 0 {
		return resp, notRestoringError(e)
	}
	if mark < req.Offset {
		return resp, fatalError(admin.CodeConflict, "shard %d ends at offset %d instead of %d", req.Shard, mark, req.Offset)
	}
	if e.Restore.Pending && mark < resume {
		if err := groups.Truncate(ctx, s.Shard, mark, e.ShardHistory, req.GroupPolicies); err != nil {
			return resp, err
		}
		if err := describeFinalControlRun(ctx, s); err != nil {
			return resp, err
		}
	}
	resp.Next, err = s.Archive.Import(ctx, stream.Import{SkipTo: resume, TimeMicros: s.Now().UnixMicro()})
	return resp, err
}

// checkGaps enforces maxGaps for an import into a shard with the given number of gaps and committed mark.
func checkGaps(records []seglog.Record, gaps int, mark uint64) error {
	for i := range records {
		if records[i].Kind != seglog.KindGap || records[i].Base < mark {
			continue
		}
		if gaps++; gaps > maxGaps {
			return fatalError(admin.CodeInvalidRequest, "a shard cannot import more than %d offset gaps", maxGaps)
		}
	}
	return nil
}

func restorePendingError() *admin.Error {
	return unavailableError("the restore of the stream is incomplete")
}
