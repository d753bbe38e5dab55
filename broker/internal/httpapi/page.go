package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
)

const defaultLimit, maxLimit = 100, 1000

// Page is consecutive records of a shard.
type Page struct {
	Records []stream.Record
	// Next is where the following page starts, and End is the committed mark.
	Next, End uint64
}

type pageBody struct {
	Records []*record `json:"records"`
	Next    uint64    `json:"next"`
	End     uint64    `json:"end"`
}

func (h *handler) readPage(w http.ResponseWriter, r *http.Request, query url.Values) error {
	shard, shardErr := intParam(query, "shard", 0, 0, catalog.MaxShards-1)
	limit, limitErr := intParam(query, "limit", defaultLimit, 1, maxLimit)
	from, others, fromErr := parseFrom(cmp.Or(query.Get("from"), "earliest"))
	if err := cmp.Or(shardErr, limitErr, fromErr); err != nil {
		return err
	}
	if from = from.extend(1, others); len(from) > 1 {
		return invalid("the position has %d offsets, but a page is from one shard", len(from))
	}
	ctx, abort := context.WithCancel(r.Context())
	defer abort()
	session, err := h.open(ctx, abort, r, auth.StreamSubscribe)
	if err != nil {
		return err
	}
	defer session.Close()
	shards, err := session.Shards()
	if err != nil {
		return err
	}
	if shard >= shards {
		return noSuchShard(shard, shards)
	}
	return session.Read(uint32(shard), from[0], limit, func(p *Page) {
		body := pageBody{Records: make([]*record, len(p.Records)), Next: p.Next, End: p.End}
		for i := range p.Records {
			body.Records[i] = recordOf(uint32(shard), &p.Records[i])
		}
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(h.SlowConsumerTimeout)) // fails only on a closed connection
		writeJSON(w, http.StatusOK, body)
	})
}
