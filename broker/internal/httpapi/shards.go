package httpapi

import (
	"context"
	"net/http"
	"net/url"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/service"
)

// shards responds with the shard count, which a publisher pins so that its retries reach the same shard.
func (h *handler) shards(w http.ResponseWriter, r *http.Request, _ url.Values) error {
	ctx, abort := context.WithCancel(r.Context())
	defer abort()
	req, err := h.openRequest(ctx, abort, r, auth.StreamPublish)
	if err != nil {
		return err
	}
	defer req.close()
	st, err := h.svc.Lookup(service.StreamTarget(req.name))
	if err != nil {
		return service.AsError(err)
	}
	writeJSON(w, http.StatusOK, map[string]int{"shards": len(st.Places())})
	return nil
}
