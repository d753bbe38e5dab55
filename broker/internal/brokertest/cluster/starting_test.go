package cluster

import (
	"errors"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit"
)

func TestStartingMemberDoesNotReportMissingStreams(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		brokertest.AddMember(c, "a") // never started, so the other broker cannot join
		b := brokertest.AddMember(c, "b")
		ctx, api, started := t.Context(), b.Admin(), brokertest.StartInBackground(b)
		testkit.Eventually(t, "the admin API", func() bool { return api.Live(ctx) == nil })
		name := brokertest.Named("s")
		_, get := api.Stream(ctx, name)
		_, list := api.Streams(ctx, name.Tenant, "")
		_, update := api.UpdateStream(ctx, name, admin.StreamChange{Shards: new(uint32(2))})
		for request, err := range map[string]error{"get": get, "list": list, "update": update, "delete": api.DeleteStream(ctx, name)} {
			if e, ok := errors.AsType[*admin.Error](err); !ok || e.Retry != admin.RetryAfter {
				t.Errorf("%s: got %v, want a retryable error", request, err)
			}
		}
		if err := <-started; err == nil {
			t.Error("the broker started without its cluster")
		}
	})
}
