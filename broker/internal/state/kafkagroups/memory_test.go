package kafkagroups

import (
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/internal/testkit"
)

func TestTenantsThatFillTheMemoryDoNotLockOutOthers(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c, _ := startCoordinator(t, nil)
		c.Serve(t.Context(), joinRequest("", "", "range")) // waits for the end of rejoinWindow
		limit, groups := c.memory.Scale(maxBytes, 16), 0
		// fill creates groups until the tenant has no memory left, and returns the bytes that they use.
		fill := func(tenant string) int64 {
			before := c.memory.Used(memory.Subscriptions)
			for size := 256 << 10; size > 0; groups++ {
				m := joinRequest("", "", "range")
				m.TenantID, m.Group, m.Protocols[0].Data = tenant, fmt.Sprint(groups), make([]byte, size)
				if m.SessionMS, m.RebalanceMS = 600_000, 600_000; c.Serve(t.Context(), m).Code != 0 {
					size /= 4
				}
			}
			return c.memory.Used(memory.Subscriptions) - before
		}
		const slack = 8 << 10
		for range 2 { // the second round verifies that expired groups return their share
			time.Sleep(time.Hour)
			if used := fill("first"); used > limit/2 || used < limit/2-slack {
				t.Errorf("the first tenant uses %d of %d bytes", used, limit)
			}
			fill("second")
			for i := range 14 {
				if used := fill(fmt.Sprint("other", i)); used < limit/64-slack {
					t.Fatalf("tenant %d can use %d of %d bytes", i+3, used, limit)
				}
			}
			if fill("last"); c.memory.Used(memory.Subscriptions) > limit {
				t.Errorf("the groups use %d of %d bytes", c.memory.Used(memory.Subscriptions), limit)
			}
		}
	})
}
