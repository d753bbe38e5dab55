package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// logBody is a request body of encoded log records or state entries. Client.send does not encode it as JSON.
type logBody []byte

func (s ShardRef) path(part string) string {
	return fmt.Sprintf("%s/shards/%d/%s", streamPath(s.Name), s.Shard, part)
}

// ReadLog returns a page of committed records. It starts at the given offset, or at the oldest retained offset if that
// is higher.
func (c *Client) ReadLog(ctx context.Context, shard ShardRef, from uint64) (LogPage, error) {
	q := url.Values{"from": {strconv.FormatUint(from, 10)}}
	if shard.PageVersion != 0 { // earlier releases ignore the parameter, and have only plain records
		q.Set(pageVersionParameter, strconv.Itoa(shard.PageVersion))
	}
	if shard.HoldTombstones {
		q.Set(holdParameter, "true")
	}
	h, body, err := c.readPage(ctx, shard, "log", q)
	if err != nil {
		return LogPage{}, err
	}
	oldest, oldestErr := strconv.ParseUint(h.Get(oldestHeader), 10, 64)
	next, nextErr := strconv.ParseUint(h.Get(nextHeader), 10, 64)
	compaction, compactionErr := parseLogCompaction(h)
	shards, shardsErr := strconv.ParseUint(cmp.Or(h.Get(shardsHeader), "0"), 10, 32)
	sealed, sealedErr := strconv.ParseUint(cmp.Or(h.Get(sealHeader), "0"), 10, 32)
	if err := errors.Join(oldestErr, nextErr, compactionErr, shardsErr, sealedErr); err != nil {
		return LogPage{}, fmt.Errorf("admin: read log: %w", err)
	}
	return LogPage{
		OldestOffset: oldest, NextOffset: next, Records: body, HasState: h.Get(stateHeader) == "true", Compaction: compaction,
		HasMessageIDs: h.Get(messageIDsHeader) == "true",
		Shards:        uint32(shards), SealedEpoch: uint32(sealed),
	}, nil
}

// readPage reads one page from a shard. The part parameter is "log" or "state".
func (c *Client) readPage(ctx context.Context, shard ShardRef, part string, q url.Values) (http.Header, []byte, error) {
	maps.Copy(q, shard.query())
	resp, err := c.send(ctx, http.MethodGet, shard.path(part), q, nil)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, nil, responseError(resp)
	}
	if ct := resp.Header.Get("Content-Type"); ct != logContentType {
		return nil, nil, fmt.Errorf("admin: read %s: the response has content type %q, want %s", part, ct, logContentType)
	}
	var body bytes.Buffer
	body.Grow(int(min(resp.ContentLength, maxLogBody)) + bytes.MinRead)
	if _, err := body.ReadFrom(io.LimitReader(resp.Body, maxLogBody)); err != nil {
		return nil, nil, fmt.Errorf("admin: read %s: %w", part, err)
	}
	return resp.Header, body.Bytes(), nil
}

// BeginRestore creates a stream that rejects clients until FinishRestore. It is idempotent for the same req.Source.
func (c *Client) BeginRestore(ctx context.Context, req RestoreRequest) (Stream, error) {
	var st Stream
	_, err := c.do(ctx, http.MethodPost, "/v1/restores", nil, req, &st)
	return st, err
}

// ImportLog appends encoded records to a stream that is being restored. Records that the shard already has are ignored.
// With shard.Epoch it appends to a standby, and can fail with ReasonDiverged or ReasonOvertaken.
func (c *Client) ImportLog(ctx context.Context, shard ShardRef, records []byte) (ImportResult, error) {
	var result ImportResult
	_, err := c.do(ctx, http.MethodPost, shard.path("log"), shard.query(), logBody(records), &result)
	return result, err
}

// FinishRestore opens a restored stream to clients. It is idempotent.
func (c *Client) FinishRestore(ctx context.Context, name Name, req FinishRestoreRequest) (Stream, error) {
	var st Stream
	path := "/v1/restores" + strings.TrimPrefix(streamPath(name), "/v1/streams") + "/finish"
	_, err := c.do(ctx, http.MethodPost, path, nil, req, &st)
	return st, err
}
