package faults_test

import (
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// Idle streams with interval syncs cause no syncs, however often another stream's interval elapses.
func TestIdleLogsNeverSync(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const streams, rounds = 100, 10
		n := startNode(t)
		interval := func(s *admin.StreamSpec) {
			s.Fsync = admin.Fsync{Mode: "Interval", Every: admin.Duration(10 * time.Millisecond)}
		}
		c := n.dial()
		for i := range streams {
			n.create(fmt.Sprint("idle", i), interval)
		}
		for i := range uint64(10) { // some of the streams have earlier writes
			publish(t, publisher(t, c, streamOf(fmt.Sprint("idle", i))), 1, 0, 1, 100)
		}
		busy := publisher(t, c, n.create("busy", interval))
		synced := func() float64 { return sum(n.metrics(), "felix_log_sync_seconds_count") }
		var before float64
		for i := range uint64(2 * rounds) {
			if i == rounds { // the earlier writes are synced by now
				before = synced()
			}
			was := synced()
			publish(t, busy, 1, i, 1, 100)
			testkit.Eventually(t, "the interval has come round", func() bool { return synced() > was })
		}
		if n := synced() - before; n > 2*rounds {
			t.Errorf("%v syncs while one stream was written to %d times", n, rounds)
		}
	})
}

// Idle subscribers are not woken by polls, but still receive the next event.
func TestIdleSubscribersAreNotWoken(t *testing.T) {
	t.Parallel()
	const readers, poll = 50, 20 * time.Millisecond
	for _, durability := range []string{"Durable", "Memory"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				n := startNode(t, func(c *broker.Config) { c.Streams.PollInterval = admin.Duration(poll) })
				s := n.create(durability, func(s *admin.StreamSpec) { s.Durability = durability })
				c := n.dial()
				p := publisher(t, c, s)
				var all []*reader
				for range readers {
					all = append(all, newReader(subscribe(t, c, s, client.SubscribeConfig{})))
				}
				ctx := bounded(t)
				for i := range uint64(3) {
					publish(t, p, 1, i, 1, 100)
					for _, r := range all {
						if err := r.until(ctx, i+1); err != nil {
							t.Fatal(err)
						}
					}
					testkit.Eventually(t, "all readers wait", func() bool {
						return sum(n.metrics(), "felix_subscriptions", `state="waiting"`) == sum(n.metrics(), "felix_subscriptions")
					})
					// The last commit and the first poll after it each wake the subscribers once, possibly late. No
					// wake-ups follow.
					testkit.Eventually(t, "many polls pass and cost nothing", func() bool {
						before := n.metrics()
						time.Sleep(20 * poll)
						after := n.metrics()
						for _, work := range []string{"felix_egress_wakeups_total", "felix_egress_writes_total", "felix_egress_log_reads_total"} {
							if d := sum(after, work) - sum(before, work); d != 0 {
								t.Logf("%s grew by %v while nobody had anything to read", work, d)
								return false
							}
						}
						return true
					})
				}
			})
		})
	}
}
