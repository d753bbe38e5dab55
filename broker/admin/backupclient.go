package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// logBody is a request body of encoded log records.
type logBody []byte

func (s ShardRef) path() string { return fmt.Sprintf("%s/shards/%d/log", streamPath(s.Name), s.Shard) }

// ReadLog returns committed records from an offset, or from the oldest one if that is higher.
func (c *Client) ReadLog(ctx context.Context, shard ShardRef, from uint64) (LogPage, error) {
	q := url.Values{"incarnation": {shard.Incarnation}, "from": {strconv.FormatUint(from, 10)}}
	resp, err := c.send(ctx, http.MethodGet, shard.path(), q, nil)
	if err != nil {
		return LogPage{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return LogPage{}, answerError(resp)
	}
	if ct := resp.Header.Get("Content-Type"); ct != logContentType {
		return LogPage{}, fmt.Errorf("admin: read log: the response has content type %q, want %s", ct, logContentType)
	}
	oldest, oldestErr := strconv.ParseUint(resp.Header.Get(oldestHeader), 10, 64)
	next, nextErr := strconv.ParseUint(resp.Header.Get(nextHeader), 10, 64)
	var body bytes.Buffer
	body.Grow(int(min(resp.ContentLength, maxLogBody)) + bytes.MinRead)
	_, err = body.ReadFrom(io.LimitReader(resp.Body, maxLogBody))
	if err := errors.Join(err, oldestErr, nextErr); err != nil {
		return LogPage{}, fmt.Errorf("admin: read log: %w", err)
	}
	return LogPage{OldestOffset: oldest, NextOffset: next, Records: body.Bytes()}, nil
}

// BeginRestore creates a stream that rejects clients until FinishRestore. It is idempotent for the same source.
func (c *Client) BeginRestore(ctx context.Context, req RestoreRequest) (Stream, error) {
	var st Stream
	_, err := c.do(ctx, http.MethodPost, "/v1/restores", nil, req, &st)
	return st, err
}

// ImportLog appends encoded records to a stream that is being restored. Records that the shard already has are ignored.
func (c *Client) ImportLog(ctx context.Context, shard ShardRef, records []byte) (ImportResult, error) {
	var result ImportResult
	_, err := c.do(ctx, http.MethodPost, shard.path(), url.Values{"incarnation": {shard.Incarnation}}, logBody(records), &result)
	return result, err
}

// FinishRestore opens a restored stream to clients. It is idempotent.
func (c *Client) FinishRestore(ctx context.Context, name Name, req FinishRestoreRequest) (Stream, error) {
	var st Stream
	path := "/v1/restores" + strings.TrimPrefix(streamPath(name), "/v1/streams") + "/finish"
	_, err := c.do(ctx, http.MethodPost, path, nil, req, &st)
	return st, err
}
