package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"
)

// StandbyStates is the optional part of Backups that copies a shard's key-value state to its standby. A copy starts
// with ImportStandbyState and no page. It then alternates the two calls until either returns nothing.
type StandbyStates interface {
	// ReadStandbyState returns the page of a source's state that its standby requests with a cursor. The page is empty
	// if there is nothing to copy.
	ReadStandbyState(ctx context.Context, shard ShardRef, cursor []byte) ([]byte, error)
	// ImportStandbyState stores a page on a standby, unless it is outdated. It requires ShardRef.Epoch.
	ImportStandbyState(ctx context.Context, shard ShardRef, scope StateScope, page []byte) (StateProgress, error)
}

// StateScope selects the state that is copied to a standby.
type StateScope string

const (
	// ScopePositions selects the positions and settings of native and Kafka groups. The source must be writable.
	ScopePositions StateScope = "positions"
	// ScopeAll selects all key-value state. The source must be demoted, and the standby must have all its records.
	ScopeAll StateScope = "all"
	// ScopeProducers selects the sequences of idempotent producers. It has the requirements of ScopeAll.
	ScopeProducers StateScope = "producers"
	// ScopeMessageIDs selects the message IDs of a range of records, which the caller imports next. The caller sets the end
	// of that range in the cursor; see docs/internals/formats/standby-state.md. Releases before 0.6.0 reject it.
	ScopeMessageIDs StateScope = "message_ids"
)

// StateProgress is the progress of a copy of state to a standby.
type StateProgress struct {
	// Request for the source's next page. Absent when the copy is finished.
	Cursor []byte `json:"cursor,omitempty"`
}

const standbyStatePattern = "/v1/streams/{tenant}/{namespace}/{stream}/shards/{shard}/standby-state"

func (s *Server) standbyStates() (StandbyStates, error) {
	if b, ok := s.cfg.Backups.(StandbyStates); ok {
		return b, nil
	}
	return nil, invalidRequest("this server stores no shard state")
}

func (s *Server) readStandbyState(w http.ResponseWriter, r *http.Request, shard ShardRef) error {
	b, err := s.standbyStates()
	if err != nil {
		return err
	}
	cursor, err := base64.StdEncoding.DecodeString(r.URL.Query().Get("cursor"))
	if err != nil {
		return invalidRequest("cursor: %v", err)
	}
	page, err := b.ReadStandbyState(r.Context(), shard, cursor)
	if err != nil {
		return err
	}
	writeBinary(w, page)
	return nil
}

func (s *Server) importStandbyState(w http.ResponseWriter, r *http.Request, shard ShardRef) error {
	b, err := s.standbyStates()
	if err != nil {
		return err
	}
	scope := cmp.Or(StateScope(r.URL.Query().Get("scope")), ScopePositions)
	if !slices.Contains([]StateScope{ScopePositions, ScopeAll, ScopeProducers, ScopeMessageIDs}, scope) {
		return invalidRequest("scope %q: want %s, %s, %s or %s", scope, ScopePositions, ScopeAll, ScopeProducers, ScopeMessageIDs)
	}
	return importPage(w, r, shard, func(ctx context.Context, shard ShardRef, page []byte) (StateProgress, error) {
		return b.ImportStandbyState(ctx, shard, scope, page)
	})
}

// ReadStandbyState implements StandbyStates.
func (c *Client) ReadStandbyState(ctx context.Context, shard ShardRef, cursor []byte) ([]byte, error) {
	_, page, err := c.readPage(ctx, shard, "standby-state", url.Values{"cursor": {base64.StdEncoding.EncodeToString(cursor)}})
	return page, err
}

// ImportStandbyState implements StandbyStates.
func (c *Client) ImportStandbyState(ctx context.Context, shard ShardRef, scope StateScope, page []byte) (StateProgress, error) {
	var progress StateProgress
	q := shard.query()
	q.Set("scope", string(scope))
	_, err := c.do(ctx, http.MethodPost, shard.path("standby-state"), q, logBody(page), &progress)
	return progress, err
}
