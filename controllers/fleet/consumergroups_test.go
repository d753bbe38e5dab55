package fleet

import (
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/admin"
)

func TestGroupTimeoutDoesNotSuppressOtherCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ok := newUnresponsiveEnv(t, Config{Slow: 1}).cluster("good-0", "good-0-mute-0").(*clusterClient)
		if !ok {
			t.Fatal("unexpected client type")
		}
		orders := admin.Name{Tenant: "team", Namespace: "default", Stream: "orders"}
		_, readErr := c.GroupSettings(t.Context(), orders, "billing")
		if !IsUnreachable(readErr) || c.forGroupsOf(orders).checkBackoff(readCall, time.Now()) == nil {
			t.Errorf("got %v, want a timeout that starts a backoff", readErr)
		}
		if err := c.checkBackoff(readCall, time.Now()); err != nil {
			t.Errorf("other reads are in backoff: %v", err)
		}
		_, changeErr := c.ApplyGroup(t.Context(), orders, "billing", admin.GroupConfig{})
		if !IsUnreachable(changeErr) || c.forGroupsOf(orders).checkBackoff(changeCall, time.Now()) == nil {
			t.Errorf("got %v, want a timeout that starts a backoff", changeErr)
		}
		if err := c.checkBackoff(changeCall, time.Now()); err != nil {
			t.Errorf("other changes are in backoff: %v", err)
		}
	})
}
