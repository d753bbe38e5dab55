package adminapi

import (
	"context"
	"errors"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/shardstate"
)

const logTimeout = 20 * time.Second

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

	// See admin.ShardRef for these fields.
	MaxBytes  int             `json:"max_bytes,omitempty"`
	WaitMS    int64           `json:"wait_ms,omitempty"`
	WaitFor   uint64          `json:"wait_for,omitempty"`
	RoleEpoch uint64          `json:"mirror_epoch,omitempty"`
	IDsEnd    uint64          `json:"ids_end,omitempty"`
	Source    logCompaction   `json:"source,omitzero"`
	Bounds    admin.LogBounds `json:"bounds,omitzero"`
}

type logResponse struct {
	Oldest  uint64       `json:"oldest"`
	Next    uint64       `json:"next"`
	State   bool         `json:"state,omitempty"`
	IDs     bool         `json:"ids,omitempty"`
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
	records, _ := logpage.Parse(page) // a malformed page is rejected later, by the import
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

func (req *logRequest) run(ctx context.Context, streams *registry.Registry) logResponse {
	e, st := req.findShard(streams)
	if st.Problem != nil {
		return logResponse{Error: fatalError(admin.CodeStorage, "%s", st.Problem)}
	}
	if st.Route.Local == nil || st.Shard.Archive == nil {
		return logResponse{Error: unavailableError("%v", errShardNotServed)}
	}
	resp, err := req.runOperation(ctx, streams, e, st.Shard)
	if err != nil {
		return logResponse{Error: logError(err)}
	}
	return resp
}

func (req *logRequest) runOperation(ctx context.Context, streams *registry.Registry, e *catalog.Entry, s *backend.Shard) (logResponse, error) {
	switch req.Op {
	case opRead:
		return req.readLog(ctx, streams, e, s)
	case opWait:
		return logResponse{Next: awaitMark(ctx, s.Shard, req.Offset, time.Duration(req.WaitMS)*time.Millisecond)}, nil
	case opBounds:
		return readBounds(ctx, s)
	case opImport:
		if req.RoleEpoch != 0 {
			return req.runOnStandby(ctx, e, s, req.importPage)
		}
		return req.restorePage(ctx, e, s)
	case opFinish:
		return req.finishRestore(ctx, e, s)
	case opFollow:
		return req.runOnStandby(ctx, e, s, req.followBounds)
	case opReadState:
		return readState(ctx, e, s, req.Cursor)
	case opImportState:
		return importState(ctx, e, s, req)
	case opReadStandbyState, opImportPositions, opImportAllState, opImportProducers, opImportMessageIDs:
		return req.copyState(ctx, e, s)
	default:
		return logResponse{}, fatalError(admin.CodeInvalidRequest, "the broker that serves the shard lacks the log operation %.40q; upgrade it", req.Op)
	}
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
