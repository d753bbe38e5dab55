package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/wire"
)

// Backups reads shard logs and restores streams, including shards that are stored on other brokers.
type Backups interface {
	// ReadLog returns a page of committed records. It starts at the given offset, or at the oldest retained offset if
	// that is higher.
	ReadLog(ctx context.Context, shard ShardRef, from uint64) (LogPage, error)
	// BeginRestore creates a stream that rejects clients until FinishRestore.
	BeginRestore(ctx context.Context, req RestoreRequest) (Stream, error)
	// ImportLog appends records, encoded like LogPage.Records, to a standby or a stream that is being restored.
	ImportLog(ctx context.Context, shard ShardRef, records []byte) (ImportResult, error)
	// FinishRestore advances each shard to Restore.ResumeOffset and opens the stream to clients.
	FinishRestore(ctx context.Context, name Name, req FinishRestoreRequest) (Stream, error)
}

// ShardRef identifies a shard of one incarnation of a stream.
type ShardRef struct {
	Name        Name
	Incarnation string
	Shard       uint32
	// Privileged is set by the server for imports. See RestoreRequest.Privileged.
	Privileged bool
	// PageVersion selects the records that ReadLog returns. With StoredPages they can be compressed or compacted. By
	// default batches are expanded, and reading a compacted log fails.
	PageVersion int
	// HoldTombstones makes ReadLog delay the next removal of the shard's tombstones by 10s, so that a slow copy can finish.
	HoldTombstones bool
	// MaxBytes is the size of the page that ReadLog returns. It defaults to 1 MiB and is at most 8 MiB. Only the first two
	// records can exceed it.
	MaxBytes int
	// Wait, at most 10s, delays ReadLog while the committed mark is WaitFor. If it still is, the page is empty.
	Wait    time.Duration
	WaitFor uint64
	// Epoch is the Mirror.Epoch that a standby must have to accept an import.
	Epoch uint64
	// Source is the LogPage.Compaction of the records that ImportLog appends to a standby.
	Source LogCompaction
	// MessageIDsEnd is the offset up to which the caller has imported the message IDs of those records. From that offset on,
	// the standby deletes any IDs that it has for them.
	MessageIDsEnd uint64
}

// LogPage is a page of consecutive records from a shard's log.
type LogPage struct {
	// OldestOffset is the shard's oldest retained offset, and NextOffset is one past its last committed record.
	OldestOffset, NextOffset uint64
	// Records is encoded as described in docs/internals/formats/backup.md.
	Records []byte
	// HasState reports whether the shard also has key-value state, which is read through StateBackups.
	HasState bool
	// Compaction is set if Records were read from a compacted log.
	Compaction LogCompaction
	// Shards and SealedEpoch are the stream's shard count and the shard's newest seal after the read. Both are 0 if
	// a power loss may still remove the records.
	Shards, SealedEpoch uint32
	// HasMessageIDs reports whether the shard had message IDs after the read. Releases before 0.6.0 never set it.
	HasMessageIDs bool
}

// RestoreRequest is a request to begin or resume the restore of a stream.
type RestoreRequest struct {
	// Settings of the stream. A standalone broker restores a Quorum stream as Durable.
	Spec StreamSpec `json:"spec"`
	// Identifier of the restored data, up to 512 bytes. A request with the same identifier returns the existing stream.
	Source string `json:"source"`
	// First offset of each shard. Not allowed for Memory streams. The restore of a Postgres stream is rejected unless
	// the stream would begin at this offset, which defaults to 0.
	FirstOffsets []uint64 `json:"first_offsets,omitempty"`
	// Highest offset that the original stream is known to have reached.
	HighestOffset uint64 `json:"highest_offset,omitempty"`
	// Shard history of the original stream. It is ignored until format version 7 is finalized.
	ShardHistory wire.ShardHistory `json:"shard_history,omitempty"`
	// Flags of all placements of the original stream.
	Placement uint32 `json:"placement,omitempty"`
	// Memory that the shard state of the Durable streams still to be restored needs. The request is rejected if the brokers lack it.
	StateBytes uint64 `json:"state_bytes,omitempty"`
	// The same for one replica of the Quorum streams.
	QuorumStateBytes uint64 `json:"quorum_state_bytes,omitempty"`
	// Whether a shard still to be restored exceeds its equal share of a size limit. The request is then rejected before format version 8.
	UnequalShards bool `json:"unequal_shards,omitempty"`
	// Privileged is set by the server if the caller may change the cluster. The state may then exceed its tenant's share.
	Privileged bool `json:"-"`
}

// FinishRestoreRequest is a request to complete the restore of a stream.
type FinishRestoreRequest struct {
	// Incarnation of the stream being restored.
	Incarnation string `json:"incarnation"`
	// Next offset that each shard must have reached, in shard order.
	NextOffsets []uint64 `json:"next_offsets"`
}

// ImportResult is the state of a shard after an import.
type ImportResult struct {
	// Offset at which the next import continues.
	NextOffset uint64 `json:"next_offset"`
}

// Restore describes the restore that created a stream.
type Restore struct {
	// Identifier of the restored data.
	Source string `json:"source"`
	// Whether the restore is incomplete, in which case the stream rejects clients.
	Pending bool `json:"pending,omitempty"`
	// Offset of each shard's first record published after the restore.
	ResumeOffset uint64 `json:"resume_offset,omitempty"`
}

// ReasonStreamDeleted is the reason of a not_found error for a ShardRef whose incarnation is gone.
const ReasonStreamDeleted = "stream_deleted"

// ReasonFirstOffset is the reason of a conflict error if a Postgres stream cannot be restored at its original offset.
const ReasonFirstOffset = "first_offset_differs"

// ReasonUnequalShards is the reason of an error if RestoreRequest.UnequalShards needs a format version that is not finalized.
const ReasonUnequalShards = "unequal_shards"

const (
	logContentType = "application/vnd.felix.log.v1"
	oldestHeader   = "Felix-Oldest-Offset"
	nextHeader     = "Felix-Next-Offset"
	logPattern     = "/v1/streams/{tenant}/{namespace}/{stream}/shards/{shard}/log"
	// maxLogBody limits the body of a log or state transfer. It must fit the largest record and its headers.
	maxLogBody = wire.MaxPayload + 1024
	// maxLogRequests limits concurrent log and state transfers, each of which buffers up to maxLogBody bytes. Further
	// requests fail with CodeOverloaded.
	maxLogRequests = 8
)

func (s *Server) backupRoutes(mux router) {
	route := func(next func(http.ResponseWriter, *http.Request, Principal) error) handler {
		return s.authenticated(func(w http.ResponseWriter, r *http.Request, p Principal) error {
			if s.cfg.Backups == nil {
				return invalidRequest("this server stores no records; use the admin address of a broker instead of a relay")
			}
			return next(w, r, p)
		})
	}
	slots := newTransferSlots(s.cfg.Backups)
	s.boundsRoutes(mux, slots)
	mux.Handle(logPattern, s.byMethod(map[string]handler{
		http.MethodGet:  route(s.copyRequest(slots, s.readLog)),
		http.MethodPost: route(shardRequest(slots, s.importLog, auth.StreamManage, auth.StreamPublish)),
	}))
	mux.Handle(statePattern, s.byMethod(map[string]handler{
		http.MethodGet: route(s.copyRequest(slots, s.readState)),
		http.MethodPost: route(func(w http.ResponseWriter, r *http.Request, p Principal) error {
			return shardRequest(slots, s.importStateAs(p), auth.StreamManage, auth.StreamPublish)(w, r, p)
		}),
	}))
	mux.Handle(standbyStatePattern, s.byMethod(map[string]handler{
		http.MethodGet:  route(s.copyRequest(slots, s.readStandbyState)),
		http.MethodPost: route(shardRequest(slots, s.importStandbyState, auth.StreamManage, auth.StreamPublish)),
	}))
	mux.Handle("/v1/restores", s.byMethod(map[string]handler{http.MethodPost: route(s.beginRestore)}))
	mux.Handle("/v1/restores/{tenant}/{namespace}/{stream}/finish", s.byMethod(map[string]handler{http.MethodPost: route(s.finishRestore)}))
}

func (s *Server) bodyLimit(r *http.Request) int64 {
	if r.Pattern == logPattern || r.Pattern == statePattern || r.Pattern == standbyStatePattern {
		return maxLogBody
	}
	return s.cfg.MaxBodyBytes
}

// shardRequest returns a handler that checks that the caller may perform all actions on a shard's stream, and then
// calls next.
func shardRequest(slots *transferSlots, next func(http.ResponseWriter, *http.Request, ShardRef) error, actions ...auth.Action) func(http.ResponseWriter, *http.Request, Principal) error {
	return func(w http.ResponseWriter, r *http.Request, p Principal) error {
		name, err := pathEntry(r)
		if err != nil {
			return err
		}
		if err := requireAll(r.Context(), p, name, actions...); err != nil {
			return err
		}
		shard, err := strconv.ParseUint(r.PathValue("shard"), 10, 32)
		if err != nil {
			return invalidRequest("shard %q: want a shard index", r.PathValue("shard"))
		}
		ref := ShardRef{Name: name, Shard: uint32(shard)}
		if err := ref.parseQuery(r.URL.Query()); err != nil {
			return err
		}
		ref.Privileged = ref.Epoch != 0 && mayExceedShares(r.Context(), p)
		if !slots.acquire(r.Context(), ref) {
			return &Error{Code: CodeOverloaded, Retry: RetryAfter, Message: "too many log transfers are in progress", Detail: &Detail{RetryAfterMS: shortRetryMS}}
		}
		defer slots.release()
		return next(w, r, ref)
	}
}

func requireAll(ctx context.Context, p Principal, name Name, actions ...auth.Action) error {
	for _, action := range actions {
		allowed, err := p.Allows(ctx, action, name)
		if err != nil {
			return err
		}
		if !allowed {
			return forbidden(string(action), name)
		}
	}
	auditOf(ctx).authorized = true
	return nil
}

func (s *Server) readLog(w http.ResponseWriter, r *http.Request, shard ShardRef) error {
	text := cmp.Or(r.URL.Query().Get("from"), "0")
	from, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return invalidRequest("from %q: want an offset", text)
	}
	if shard.PageVersion, err = pageVersion(r); err != nil {
		return err
	}
	if shard.HoldTombstones, err = holdTombstones(r); err != nil {
		return err
	}
	page, err := s.cfg.Backups.ReadLog(r.Context(), shard, from)
	if err != nil {
		return err
	}
	w.Header().Set(oldestHeader, strconv.FormatUint(page.OldestOffset, 10))
	if page.HasState {
		w.Header().Set(stateHeader, "true")
	}
	if page.HasMessageIDs {
		w.Header().Set(messageIDsHeader, "true")
	}
	if page.Shards > 0 {
		w.Header().Set(shardsHeader, strconv.FormatUint(uint64(page.Shards), 10))
		w.Header().Set(sealHeader, strconv.FormatUint(uint64(page.SealedEpoch), 10))
	}
	page.Compaction.setHeader(w.Header())
	writePage(w, page.NextOffset, page.Records)
	return nil
}

func writePage(w http.ResponseWriter, next uint64, body []byte) {
	w.Header().Set(nextHeader, strconv.FormatUint(next, 10))
	writeBinary(w, body)
}

func writeBinary(w http.ResponseWriter, body []byte) {
	h := w.Header()
	h.Set("Content-Type", logContentType)
	h.Set("Content-Length", strconv.Itoa(len(body)))
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	_, _ = w.Write(body) //nolint:gosec // the type is binary; the client detects a failed write from Content-Length
}

func (s *Server) importLog(w http.ResponseWriter, r *http.Request, shard ShardRef) error {
	return importPage(w, r, shard, s.cfg.Backups.ImportLog)
}

func importPage[R any](w http.ResponseWriter, r *http.Request, shard ShardRef, store func(context.Context, ShardRef, []byte) (R, error)) error {
	if ct := r.Header.Get("Content-Type"); ct != logContentType && r.ContentLength != 0 {
		e := invalidRequest("content type %q: want %s", ct, logContentType)
		e.Status = http.StatusUnsupportedMediaType
		return e
	}
	// Allow more time for the large body. If setting the deadline fails, the server's shorter readTimeout applies.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(writeTimeout))
	var records bytes.Buffer
	records.Grow(int(min(r.ContentLength, maxLogBody)) + bytes.MinRead)
	if _, err := records.ReadFrom(r.Body); err != nil {
		e := invalidRequest("body: %v", err)
		if _, large := errors.AsType[*http.MaxBytesError](err); large {
			e.Status = http.StatusRequestEntityTooLarge
		} else {
			e.Retry = RetryNow
		}
		return e
	}
	result, err := store(r.Context(), shard, records.Bytes())
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, result)
	return nil
}

func (s *Server) beginRestore(w http.ResponseWriter, r *http.Request, p Principal) error {
	var req RestoreRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	auditOf(r.Context()).Object = req.Spec.String()
	if err := req.Spec.CatalogName().ValidateEntry(); err != nil {
		return invalidRequest("%v", err)
	}
	if err := requireAll(r.Context(), p, req.Spec.Name, auth.StreamManage, auth.StreamPublish); err != nil {
		return err
	}
	if err := requireStorage(r.Context(), p, req.Spec.Name); err != nil {
		return err
	}
	if req.Spec.Owner != (Owner{}) {
		if err := requireSetOwner(r.Context(), p); err != nil {
			return err
		}
	}
	if err := requireOffsets(r.Context(), p, "restoring", req.HighestOffset); err != nil {
		return err
	}
	req.Privileged = mayExceedShares(r.Context(), p)
	st, err := s.cfg.Backups.BeginRestore(r.Context(), req)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, st)
	return nil
}

func (s *Server) finishRestore(w http.ResponseWriter, r *http.Request, p Principal) error {
	name, err := pathEntry(r)
	if err != nil {
		return err
	}
	if err := requireManage(r.Context(), p, name); err != nil {
		return err
	}
	var req FinishRestoreRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	st, err := s.cfg.Backups.FinishRestore(r.Context(), name, req)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, st)
	return nil
}
