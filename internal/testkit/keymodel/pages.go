package keymodel

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"felix.dev/felix/internal/rules/shardplan"
	"felix.dev/felix/internal/testkit/wstest"
)

// ReadPage receives one page of the first range in the chain of the feed's key, and returns the unread ranges.
func (f *Feed) ReadPage(ctx context.Context, e Endpoint, chain []shardplan.Range, limit int) []shardplan.Range {
	f.start()
	part := &chain[0]
	query := url.Values{"key": f.selection.Keys, "shard": {fmt.Sprint(part.Shard)}, "from": {fmt.Sprint(part.Start)}, "limit": {fmt.Sprint(limit)}}
	var page struct {
		Records []struct {
			Offset  uint64 `json:"offset"`
			Payload string `json:"payload"`
		} `json:"records"`
		Next uint64 `json:"next"`
	}
	err := e.Do(ctx, wstest.Request{Op: http.MethodGet, Path: "/records?" + query.Encode()}, func(body io.Reader) error {
		if err := json.NewDecoder(body).Decode(&page); err != nil {
			return transient(err)
		}
		return nil
	})
	for _, r := range page.Records {
		if err == nil && r.Offset < part.End {
			err = f.receive(r.Payload, part.Shard, r.Offset, false)
		}
	}
	if f.report(ctx, err) != nil {
		return chain
	}
	if part.Start = page.Next; part.Start >= part.End {
		return chain[1:]
	}
	return chain
}
