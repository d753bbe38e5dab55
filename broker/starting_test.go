package broker

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestStartingMemberDoesNotReportMissingStreams(t *testing.T) {
	c := newTestCluster(t)
	c.add("a") // never started, so the other broker cannot join
	cfg := c.add("b").cfg
	cfg.Admin = Admin{Listen: testkit.FreeAddr(t)}
	ctx, cancel := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer cancel()
	starting.Go(func() {
		if _, err := Start(ctx, cfg); err == nil {
			t.Error("the broker started without its cluster")
		}
	})
	api := &admin.Client{BaseURL: "http://" + cfg.Admin.Listen, Token: c.token, HTTP: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	testkit.Eventually(t, "the admin API", func() bool { return api.Live(ctx) == nil })
	name := named("s")
	_, get := api.Stream(ctx, name)
	_, list := api.Streams(ctx, name.Tenant, "")
	_, update := api.UpdateStream(ctx, name, admin.StreamChange{Shards: new(uint32(2))})
	for request, err := range map[string]error{"get": get, "list": list, "update": update, "delete": api.DeleteStream(ctx, name)} {
		if e, ok := errors.AsType[*admin.Error](err); !ok || e.Retry != admin.RetryAfter {
			t.Errorf("%s: got %v, want a retryable error", request, err)
		}
	}
}
