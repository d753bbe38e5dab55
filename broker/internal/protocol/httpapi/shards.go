package httpapi

import (
	"context"
	"net/http"
	"net/url"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/service"
)

type shardsBody struct {
	Shards uint32 `json:"shards"`
	// Incarnation distinguishes a recreated stream from a broker that lags behind an addition of shards.
	Incarnation string `json:"incarnation,omitempty"`
}

// shards responds with the shard count, which a publisher pins so that its retries reach the same shard.
func (h *handler) shards(w http.ResponseWriter, r *http.Request, _ url.Values) error {
	ctx, abort := context.WithCancel(r.Context())
	defer abort()
	req, err := h.openRequest(ctx, abort, r, auth.StreamPublish)
	if err != nil {
		return err
	}
	defer req.close()
	var body shardsBody
	if body.Shards, body.Incarnation, err = h.svc.ShardCount(req.name); err != nil {
		return service.AsError(err)
	}
	writeJSON(w, http.StatusOK, body)
	return nil
}
