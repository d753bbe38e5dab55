package adminapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/state/groups"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/shardstate"
)

const (
	logTimeout = 20 * time.Second
	// maxGaps limits a shard's offset gaps; an import that exceeds it is rejected. Each earlier restore or recovery
	// left one gap. The time to append and reopen grows quadratically with the gaps, and blocks the Raft group.
	maxGaps = 1000
)

type logOp string

const (
	opRead   logOp = "read"   // read records from Offset
	opImport logOp = "import" // append Records
	opFinish logOp = "finish" // check that the shard has reached Offset, and finish its restore
	opWait   logOp = "wait"   // wait up to WaitMS while the committed mark is Offset
	opBounds logOp = "bounds" // read the bounds
	opFollow logOp = "follow" // adopt the Bounds of a standby's source

	opReadState   logOp = "read_state"   // read the page of state at Cursor
	opImportState logOp = "import_state" // load the state entries in Records
)

// logRequest is an idempotent operation on a shard's log, run by the broker that serves the shard.
type logRequest struct {
	Op          logOp      `json:"op"`
	Name        admin.Name `json:"name"`
	Incarnation string     `json:"incarnation"`
	Shard       uint32     `json:"shard"`
	Offset      uint64     `json:"offset,omitempty"`
	Cursor      string     `json:"cursor,omitempty"`
	Records     []byte     `json:"records,omitempty"`
	// GroupPolicies reports that the sender has finalized the format of consumer groups with policies.
	GroupPolicies bool `json:"group_policies,omitempty"`
	// Privileged is admin.ShardRef.Privileged. Earlier releases ignore it.
	Privileged bool `json:"privileged,omitempty"`
	// Stored asks opRead for records as they are stored. Earlier releases ignore it.
	Stored bool `json:"stored,omitempty"`
	// HoldTombstones is admin.ShardRef.HoldTombstones. Earlier releases ignore it.
	HoldTombstones bool `json:"hold_tombstones,omitempty"`

	// Attached means that the Records of the request and its response are peer attachments. It requires format version 8.
	Attached bool `json:"attached,omitempty"`

	// These fields serve mirrors. See admin.ShardRef.
	MaxBytes int             `json:"max_bytes,omitempty"`
	WaitMS   int64           `json:"wait_ms,omitempty"`
	WaitFor  uint64          `json:"wait_for,omitempty"`
	Epoch    uint64          `json:"mirror_epoch,omitempty"`
	Source   logCompaction   `json:"source,omitzero"`
	Bounds   admin.LogBounds `json:"bounds,omitzero"`
}

type logResponse struct {
	Oldest  uint64       `json:"oldest"`
	Next    uint64       `json:"next"`
	State   bool         `json:"state,omitempty"`
	Cursor  string       `json:"cursor,omitempty"`
	Records []byte       `json:"records,omitempty"`
	Error   *admin.Error `json:"error,omitempty"`

	Compaction  logCompaction   `json:"compaction,omitzero"`
	Shards      uint32          `json:"shards,omitempty"`
	SealedEpoch uint32          `json:"sealed_epoch,omitempty"`
	Bounds      admin.LogBounds `json:"bounds,omitzero"`
}

// logCompaction is the encoding of admin.LogCompaction.
type logCompaction struct {
	Point    uint64 `json:"point"`
	Cleaned  uint64 `json:"cleaned"`
	Purged   uint64 `json:"purged"`
	LogBytes int64  `json:"bytes"`
}

// dispatch runs a request, unless its records need a format version that is not finalized.
func (a Backups) dispatch(ctx context.Context, req logRequest) (resp logResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	if !a.Capabilities.Enabled(capability.RecordMetadata) && hasMetadata(req.Records) {
		if err := a.Capabilities.Require(capability.RecordMetadata); err != nil {
			return resp, adminError(err)
		}
	}
	req.GroupPolicies = req.Op == opFinish && a.Capabilities.Enabled(capability.GroupPolicies)
	if !a.Capabilities.Enabled(capability.RecordFields) && hasFields(req.Records) {
		if err := a.Capabilities.Require(capability.RecordFields); err != nil {
			return resp, adminError(err)
		}
	}
	if err := a.Capabilities.Require(capability.WideHeaders); err != nil && hasWideHeaders(req.Records) {
		return resp, adminError(err)
	}
	if resp = a.runOnShard(ctx, methodLog, &req); resp.Error != nil {
		return resp, resp.Error
	}
	return resp, nil
}

// shardOperation is a logRequest or a roleRequest.
type shardOperation interface {
	findShard(*registry.Registry) (*catalog.Entry, backend.Status)
	run(context.Context, *registry.Registry) logResponse
}

// runOnShard runs a request locally or on the broker that serves the shard.
func (a Streams) runOnShard(ctx context.Context, method string, req shardOperation) logResponse {
	_, st := req.findShard(a.Registry)
	if a.Peers == nil || st.Route.Node == "" {
		return req.run(ctx, a.Registry)
	}
	resp, err := a.forward(ctx, st.Route.Node, method, req)
	if e, ok := errors.AsType[*peer.Error](err); ok && e.Code == peer.CodeUnknownMethod {
		resp.Error = unavailableError("broker %s is starting or runs a release without backups", st.Route.Node)
	} else if err != nil {
		resp.Error = unavailableError("broker %s, which serves the shard, did not respond: %v", st.Route.Node, err)
	}
	return resp
}

func hasMetadata(page []byte) bool {
	records, _ := logpage.Parse(page) // a malformed page is rejected later, by toImport
	return slices.ContainsFunc(records, func(r seglog.Record) bool { return r.HasMetadata() })
}

func hasFields(page []byte) bool {
	records, _ := logpage.Parse(page)
	return slices.ContainsFunc(records, func(r seglog.Record) bool {
		batch, _ := wire.FrameRecords(r.Frame) // the result is empty for a control record
		return batch.Meta.HasFields()
	})
}

func hasWideHeaders(page []byte) bool {
	records, _ := logpage.Parse(page)
	return slices.ContainsFunc(records, func(r seglog.Record) bool {
		batch, _ := logpage.Events(&r)
		attributes := batch.Meta.Reader(0)
		for range batch.Count {
			if attributes.Next().Headers.Check() != nil {
				return true
			}
		}
		return false
	})
}

func (req *logRequest) findShard(streams *registry.Registry) (*catalog.Entry, backend.Status) {
	s := streams.Get(req.Name.CatalogName())
	if s == nil || s.Entry.Incarnation != req.Incarnation || req.Shard >= s.Entry.Spec.Shards {
		return nil, backend.Status{}
	}
	return s.Entry, s.Status(int(req.Shard))
}

func (req *logRequest) run(ctx context.Context, streams *registry.Registry) (resp logResponse) {
	var err error
	switch e, st := req.findShard(streams); {
	case st.Problem != nil:
		err = fatalError(admin.CodeStorage, "%s", st.Problem)
	case st.Route.Local == nil || st.Shard.Archive == nil:
		err = unavailableError("the shard has no available leader or owner")
	case (req.Op == opRead || req.Op == opReadState) && e.Restore.Pending:
		err = unavailableError("the restore of the stream is incomplete")
	case req.Op == opRead && !req.Stored && shrinksToFit(&e.Spec):
		err = fatalError(admin.CodeRefused, "a restore without the stream's compaction or storage compression could lose records to its size limit, "+
			"so reading its log requires page_version=2; upgrade the felix command")
	case req.Op == opRead:
		if req.HoldTombstones {
			st.Shard.Cleaning().NoteCopy()
		}
		if req.Stored && req.MaxBytes > 0 {
			resp, err = req.readForMirror(ctx, streams, st.Shard)
		} else {
			resp, err = readLog(st.Shard, req.Offset, req.Stored)
		}
	case req.Op == opWait:
		resp.Next = awaitMark(ctx, st.Shard.Shard, req.Offset, time.Duration(req.WaitMS)*time.Millisecond)
	case req.Op == opBounds:
		resp.Bounds, err = readBounds(ctx, st.Shard)
	case req.Op == opFollow, req.Op == opImport && req.Epoch != 0:
		resp.Next, err = req.runOnStandby(ctx, e, st.Shard)
	case req.Op == opReadState:
		resp, err = readState(ctx, st.Shard, req.Cursor)
	case req.Op == opReadStandbyState, req.Op == opImportPositions, req.Op == opImportAllState, req.Op == opImportProducers:
		resp, err = req.copyState(ctx, e, st.Shard)
	case req.Op == opImportState:
		resp, err = importState(ctx, e, st.Shard, req)
	default:
		var in stream.Import
		if in, err = req.toImport(e, st.Shard.GapCount(), st.Shard.Mark(), st.Shard.Now()); err == nil && e.Restore.Pending && st.Shard.Mark() < in.SkipTo {
			err = groups.Truncate(ctx, st.Shard.Shard, st.Shard.Mark(), e.ShardHistory, req.GroupPolicies)
			if err == nil {
				err = describeFinalControlRun(ctx, st.Shard)
			}
		}
		if err == nil {
			resp.Next, err = st.Shard.Archive.Import(ctx, in)
		}
	}
	if err != nil {
		return logResponse{Error: logError(err)}
	}
	return resp
}

func (req *logRequest) toImport(e *catalog.Entry, gaps int, mark uint64, now time.Time) (stream.Import, error) {
	resume := e.Restore.ResumeOffset
	switch {
	case !e.Restore.Pending && (req.Op != opFinish || resume == 0):
		return stream.Import{}, notRestoringError(e)
	case req.Op == opFinish && mark < req.Offset:
		return stream.Import{}, fatalError(admin.CodeConflict, "shard %d ends at offset %d instead of %d", req.Shard, mark, req.Offset)
	case req.Op == opFinish:
		return stream.Import{SkipTo: resume, TimeMicros: now.UnixMicro()}, nil
	}
	records, err := logpage.Parse(req.Records)
	if n := len(records); n > 0 && records[n-1].Next() >= resume {
		err = fmt.Errorf("the records reach the resume offset %d", resume)
	}
	if err != nil {
		return stream.Import{}, fatalError(admin.CodeInvalidRequest, "%v", err)
	}
	return stream.Import{Records: records}, checkGaps(records, gaps, mark)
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

// shrinksToFit reports whether a stream's size limit would delete more records without the settings that the backups of
// earlier releases omit.
func shrinksToFit(spec *catalog.StreamSpec) bool {
	return (spec.Compaction.Enabled || spec.StorageCompression != "") && spec.Retention.MaxBytes > 0 && spec.Retention.OnFull != catalog.RejectNew
}

func readLog(s *backend.Shard, from uint64, stored bool) (logResponse, error) {
	oldest, mark := s.Oldest(), s.Mark()
	resp := logResponse{Oldest: min(oldest, mark), Next: mark, State: s.Tables().Revision() > 0}
	if from = max(from, oldest); from >= mark {
		return resp, nil
	}
	records, marks, err := s.Archive.StoredRecords(from, logpage.TargetBytes)
	if err == nil && !stored && !logpage.Plain(records...) {
		records, err = s.Archive.Records(from, logpage.TargetBytes)
	}
	if err != nil {
		return resp, err
	}
	if resp.Compaction = describeCompaction(s, marks); resp.Compaction.Point > 0 && !stored {
		return resp, fatalError(admin.CodeRefused, "the log is compacted, which requires page_version=2; upgrade the felix command")
	}
	records = slices.DeleteFunc(records, func(r seglog.Record) bool { return r.Base >= mark })
	if len(records) == 0 {
		return resp, fmt.Errorf("the local log lacks committed offset %d", from)
	}
	records, err = seglog.RecordsFrom(records, from)
	resp.Records = logpage.Append(nil, records...)
	return resp, err
}

// describeCompaction combines a log's marks with the shard's state, because an imported log has no marks until it is cleaned.
func describeCompaction(s *backend.Shard, marks seglog.CompactionMarks) logCompaction {
	point, purged := max(marks.Point, s.Tables().Compaction().Before), s.Tables().PurgedBeforeRestore()
	if point == 0 {
		return logCompaction{}
	}
	return logCompaction{Point: point, Cleaned: max(marks.Cleaned, purged), Purged: max(marks.Purged, purged), LogBytes: s.Info().LogBytes}
}

// logError converts err to an admin API error. Unknown errors are retryable, because every request is idempotent.
func logError(err error) *admin.Error {
	if e, ok := errors.AsType[*admin.Error](adminError(err)); ok {
		return e
	}
	if _, corrupt := errors.AsType[*seglog.CorruptionError](err); corrupt {
		return fatalError(admin.CodeStorage, "%v", err)
	}
	if errors.Is(err, stream.ErrImportOffset) || errors.Is(err, shardstate.ErrRole) {
		return fatalError(admin.CodeConflict, "%v", err)
	}
	return unavailableError("%v", err)
}
