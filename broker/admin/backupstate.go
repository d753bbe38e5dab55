package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
)

// StateBackups is the optional part of Backups that copies a shard's key-value state, such as consumer groups.
type StateBackups interface {
	// ReadState returns a page of a snapshot of a shard's state. An empty cursor takes a new
	// snapshot. The error has CodeConflict if the cursor's snapshot has expired.
	ReadState(ctx context.Context, shard ShardRef, cursor string) (StatePage, error)
	// ImportState adds encoded entries to the state of a stream that is being restored.
	ImportState(ctx context.Context, shard ShardRef, entries []byte) (ImportResult, error)
}

// CursorFirstPage makes ReadState return only the first page of a new snapshot, which the broker does not retain.
// Earlier releases return CodeConflict.
const CursorFirstPage = "first"

// StatePage is one page of a snapshot of a shard's key-value state.
type StatePage struct {
	// NextOffset is the offset of the first record that the snapshot does not include.
	NextOffset uint64
	// Entries is encoded as described in docs/internals/formats/state.md.
	Entries []byte
	// Cursor selects the next page. It is empty on the last page.
	Cursor string
}

const (
	stateHeader  = "Felix-Has-State"
	cursorHeader = "Felix-Cursor"
	statePattern = "/v1/streams/{tenant}/{namespace}/{stream}/shards/{shard}/state"
)

func (s *Server) stateBackups() (StateBackups, error) {
	if b, ok := s.cfg.Backups.(StateBackups); ok {
		return b, nil
	}
	return nil, invalidRequest("this server stores no shard state")
}

func (s *Server) readState(w http.ResponseWriter, r *http.Request, shard ShardRef) error {
	b, err := s.stateBackups()
	if err != nil {
		return err
	}
	page, err := b.ReadState(r.Context(), shard, r.URL.Query().Get("cursor"))
	if err != nil {
		return err
	}
	if page.Cursor != "" {
		w.Header().Set(cursorHeader, page.Cursor)
	}
	writePage(w, page.NextOffset, page.Entries)
	return nil
}

func (s *Server) importStateAs(p Principal) func(http.ResponseWriter, *http.Request, ShardRef) error {
	return func(w http.ResponseWriter, r *http.Request, shard ShardRef) error {
		b, err := s.stateBackups()
		if err != nil {
			return err
		}
		shard.Privileged = mayExceedShares(r.Context(), p)
		return importPage(w, r, shard, b.ImportState)
	}
}

// mayExceedShares reports whether the caller's restores may use the memory that is reserved for other tenants.
func mayExceedShares(ctx context.Context, p Principal) bool {
	return requireClusterChange(ctx, p, "exceeding a tenant's share") == nil
}

// ReadState implements StateBackups.
func (c *Client) ReadState(ctx context.Context, shard ShardRef, cursor string) (StatePage, error) {
	h, body, err := c.readPage(ctx, shard, "state", url.Values{"cursor": {cursor}})
	if err != nil {
		return StatePage{}, err
	}
	next, err := strconv.ParseUint(h.Get(nextHeader), 10, 64)
	if err != nil {
		return StatePage{}, fmt.Errorf("admin: read state: %w", err)
	}
	return StatePage{NextOffset: next, Entries: body, Cursor: h.Get(cursorHeader)}, nil
}

// ImportState implements StateBackups.
func (c *Client) ImportState(ctx context.Context, shard ShardRef, entries []byte) (ImportResult, error) {
	var result ImportResult
	_, err := c.do(ctx, http.MethodPost, shard.path("state"), url.Values{"incarnation": {shard.Incarnation}}, logBody(entries), &result)
	return result, err
}
