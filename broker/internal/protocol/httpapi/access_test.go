package httpapi

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/internal/testkit"
)

// A shutdown aborts every request that it did not reject, including one that is still being opened.
func TestShutdownWhileRequestsOpen(t *testing.T) {
	m, err := metrics.New(nil)
	testkit.Must(t, err)
	h := &handler{svc: service.New(&service.Config{
		Metrics: m, Log: slog.New(slog.DiscardHandler), TenantLimit: func(string) service.TenantLimit { return service.TenantLimit{} },
	})}
	defer h.svc.Close()
	principal := auth.NewPrincipal("u", "t", []string{"stream.publish:*"})
	var requests sync.WaitGroup
	opened := make(chan struct{}, 16)
	for range cap(opened) {
		requests.Go(func() {
			ctx, abort := context.WithCancel(WithPrincipal(t.Context(), principal))
			defer abort()
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)
			r.SetPathValue("tenant", "t")
			r.SetPathValue("namespace", "n")
			r.SetPathValue("stream", "s")
			req, err := h.openRequest(ctx, abort, r, auth.StreamPublish)
			opened <- struct{}{}
			if err == nil {
				<-ctx.Done()
				req.close()
			} else if err.Error() != service.DrainingError().Error() {
				t.Error(err)
			}
		})
	}
	<-opened
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	h.svc.BeginShutdown()
	h.svc.Disconnect(expired)
	requests.Wait()
}
