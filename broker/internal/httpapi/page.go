package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/service"
)

const defaultLimit, maxLimit = 100, 1000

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
	req, err := h.openRequest(ctx, abort, r, auth.StreamSubscribe)
	if err != nil {
		return err
	}
	defer req.close()
	shards, err := req.shardCount()
	if err != nil {
		return err
	}
	if shard >= shards {
		return noSuchShard(shard, shards)
	}
	return req.source.Read(uint32(shard), from[0], limit, func(p *service.Page) {
		body := pageBody{Records: make([]*record, len(p.Records)), Next: p.Next, End: p.End}
		for i := range p.Records {
			body.Records[i] = recordOf(uint32(shard), &p.Records[i])
		}
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(h.writeTimeout)) // fails only on a closed connection
		writeJSON(w, http.StatusOK, body)
	})
}
