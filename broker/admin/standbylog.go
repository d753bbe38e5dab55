package admin

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"felix.dev/felix/broker/auth"
)

// StandbyLogs is a Backups whose logs can be copied continuously.
type StandbyLogs interface {
	// AwaitLog returns when the shard's committed mark differs from shard.WaitFor, the shard is unavailable, or ctx ends.
	AwaitLog(ctx context.Context, shard ShardRef)
	// ReadBounds returns what a shard has removed.
	ReadBounds(ctx context.Context, shard ShardRef) (LogBounds, error)
	// FollowLog lets a standby remove what its source has removed. It appends no control record.
	FollowLog(ctx context.Context, shard ShardRef, source LogBounds) error
}

// LogBounds describes the records that retention, trims and compaction have removed from a shard.
type LogBounds struct {
	// Oldest retained offset.
	Oldest uint64 `json:"oldest"`
	// First offset that the newest trim retained.
	Trimmed uint64 `json:"trimmed,omitempty"`
	// Headers of the newest trim.
	TrimHeaders []byte `json:"trim_headers,omitempty"`
	// Offset below which a record replaces the earlier records with its key.
	Compacted uint64 `json:"compacted,omitempty"`
	// Offset below which tombstones may be missing.
	Purged uint64 `json:"purged,omitempty"`
	// Encoded list of the tombstones that remain below that offset, because they delete values in other shards.
	Kept []byte `json:"kept,omitempty"`
}

// These are the reasons of conflict errors after which a standby cannot continue.
const (
	// ReasonDiverged means that the source has another record at an offset of the standby.
	ReasonDiverged = "diverged"
	// ReasonOvertaken means that the source has removed records or tombstones that the standby needs.
	ReasonOvertaken = "overtaken"
)

const (
	shardsHeader     = "Felix-Shards"
	sealHeader       = "Felix-Sealed-Epoch"
	messageIDsHeader = "Felix-Has-Message-Ids"

	boundsPattern = streamPattern + "/shards/{shard}/bounds"

	maxPageBytes = 8 << 20
	maxLogWait   = 10 * time.Second
	// maxLogWaiters limits the requests that wait for records or for a transfer slot.
	maxLogWaiters = 4096
	slotWait      = 5 * time.Second
)

// query returns the query parameters of a request for the shard.
func (s ShardRef) query() url.Values {
	q := url.Values{"incarnation": {s.Incarnation}}
	for name, v := range map[string]uint64{
		"epoch": s.Epoch, "wait_for": s.WaitFor, "wait_ms": uint64(s.Wait.Milliseconds()), "max_bytes": uint64(s.MaxBytes),
		"point": s.Source.Point, "cleaned": s.Source.Cleaned, "purged": s.Source.Purged, "message_ids_end": s.MessageIDsEnd,
	} {
		if v != 0 {
			q.Set(name, strconv.FormatUint(v, 10))
		}
	}
	return q
}

// parseQuery is the inverse of query. It lowers Wait and MaxBytes to their limits.
func (s *ShardRef) parseQuery(q url.Values) (err error) {
	number := func(name string) uint64 {
		v, invalid := strconv.ParseUint(q.Get(name), 10, 64)
		if invalid != nil && q.Has(name) {
			err = invalidRequest("%s %q: want an unsigned integer", name, q.Get(name))
		}
		return v
	}
	s.Incarnation, s.Epoch, s.WaitFor = q.Get("incarnation"), number("epoch"), number("wait_for")
	s.Wait = time.Duration(min(number("wait_ms"), uint64(maxLogWait.Milliseconds()))) * time.Millisecond
	s.MaxBytes = int(min(number("max_bytes"), maxPageBytes))
	s.MessageIDsEnd = number("message_ids_end")
	s.Source = LogCompaction{Point: number("point"), Cleaned: number("cleaned"), Purged: number("purged")}
	return err
}

// servingKey is the key of a request context's value: a context that ends when the server begins to stop.
type servingKey struct{}

// transferSlots limits the concurrent log and state transfers.
type transferSlots struct {
	running, waiting chan struct{}
	logs             StandbyLogs // nil if reads cannot wait
}

func newTransferSlots(b Backups) *transferSlots {
	logs, _ := b.(StandbyLogs)
	return &transferSlots{make(chan struct{}, maxLogRequests), make(chan struct{}, maxLogWaiters), logs}
}

// acquire waits for records as shard specifies, and then reports whether it obtained a slot. Only the requests of a mirror
// wait for a slot, because it copies all shards at once.
func (t *transferSlots) acquire(ctx context.Context, shard ShardRef) bool {
	select {
	case t.waiting <- struct{}{}:
		defer func() { <-t.waiting }()
	default:
		shard = ShardRef{} // do not wait
	}
	ctx, cancel := context.WithTimeout(ctx, shard.Wait+slotWait)
	defer cancel()
	if serving, ok := ctx.Value(servingKey{}).(context.Context); ok {
		defer context.AfterFunc(serving, cancel)()
	}
	if shard.Wait > 0 && t.logs != nil {
		poll, cancel := context.WithTimeout(ctx, shard.Wait)
		t.logs.AwaitLog(poll, shard)
		cancel()
	}
	select {
	case t.running <- struct{}{}:
		return true
	default:
		if shard.MaxBytes == 0 && shard.Epoch == 0 {
			return false
		}
	}
	select {
	case t.running <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (t *transferSlots) release() { <-t.running }

func (s *Server) boundsRoutes(mux router, slots *transferSlots) {
	route := func(serve func(*http.Request, ShardRef) (LogBounds, error), actions ...auth.Action) handler {
		return s.authenticated(shardRequest(slots, func(w http.ResponseWriter, r *http.Request, shard ShardRef) error {
			if slots.logs == nil {
				return invalidRequest("this server stores no records; use the admin address of a broker instead of a relay")
			}
			bounds, err := serve(r, shard)
			if err == nil {
				writeJSON(w, http.StatusOK, bounds)
			}
			return err
		}, actions...))
	}
	mux.Handle(boundsPattern, s.byMethod(map[string]handler{
		http.MethodGet: route(func(r *http.Request, shard ShardRef) (LogBounds, error) {
			return slots.logs.ReadBounds(r.Context(), shard)
		}, auth.StreamSubscribe),
		http.MethodPost: route(func(r *http.Request, shard ShardRef) (source LogBounds, _ error) {
			if err := readJSON(r, &source); err != nil {
				return source, err
			}
			return source, slots.logs.FollowLog(r.Context(), shard, source)
		}, auth.StreamManage, auth.StreamPublish),
	}))
}

// ReadBounds returns what a shard has removed.
func (c *Client) ReadBounds(ctx context.Context, shard ShardRef) (LogBounds, error) {
	var bounds LogBounds
	shard.Wait = 0
	_, err := c.do(ctx, http.MethodGet, shard.path("bounds"), shard.query(), nil, &bounds)
	return bounds, err
}

// FollowLog lets a standby remove what its source has removed. If the standby ends below source.Oldest, FollowLog fails with
// ReasonOvertaken, unless a trim removed those records, or the shard has never had a record and can begin there.
func (c *Client) FollowLog(ctx context.Context, shard ShardRef, source LogBounds) error {
	_, err := c.do(ctx, http.MethodPost, shard.path("bounds"), shard.query(), source, new(LogBounds))
	return err
}
