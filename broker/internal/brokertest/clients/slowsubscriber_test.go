package clients

import (
	"strconv"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// A stalled subscription is identified in the list and the metrics, and in one log line when it is ended.
func TestSlowSubscriberIsIdentified(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		queue   func(*admin.StreamSpec)
		timeout time.Duration // long enough to inspect the stalled subscription
		text    string
		reason  string
		end     func(n *node, s *client.Subscription)
	}{
		"slow": {
			queue(0, "DropNew"), 15 * time.Second, "read nothing for the slow-consumer timeout", "slow_consumer",
			func(*node, *client.Subscription) {}, // the broker ends it
		},
		"lagged": {
			queue(4, "DropNew"), 10 * time.Minute, "exceeded its lag limit", "lagged",
			func(n *node, s *client.Subscription) { _ = n.readToEnd(s) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startNode(t, func(cfg *broker.Config) { cfg.Egress.SlowConsumerTimeout = admin.Duration(c.timeout) })
			n.create("s", c.queue)
			good, bad := n.subscribe(n.dial(), "s", client.Latest()), n.subscribe(n.dial(), "s", client.Latest())
			p := n.dial()
			for range 40 {
				n.publish(p, "s", 1)
				if _, err := good.Next(n.ctx()); err != nil {
					t.Fatal(err)
				}
			}
			var l []admin.Subscription
			testkit.Eventually(t, "one is blocked and the other has everything", func() bool {
				l = n.subscriptions("s")
				return len(l) == 2 && l[0].State == "blocked" && l[1].State == "waiting"
			})
			slow := l[0]
			// Records in the window and in one 32 KiB write do not count as lag.
			if slow.LagRecords < 20 || slow.LagRecords >= 40 || slow.LagEntries != slow.LagRecords || slow.LagBytes < slow.LagRecords*4<<10 ||
				slow.NextOffset != 40-slow.LagRecords || slow.Delivered != slow.NextOffset || slow.OnFull != "DropNew" {
				t.Errorf("the slow one is shown as %+v", slow)
			}
			if l[1].LagRecords+l[1].LagEntries+l[1].LagBytes != 0 || l[1].Delivered != 40 {
				t.Errorf("the good one is shown as %+v", l[1])
			}
			now := n.scrape()
			lag := func(id uint64) float64 {
				return now[`felix_subscription_lag_records{stream="dev/default/s",subscription="`+strconv.FormatUint(id, 10)+`"}`]
			}
			if lag(slow.ID) != float64(slow.LagRecords) || lag(l[1].ID) != 0 || now[`felix_subscriptions{state="blocked"}`] != 1 {
				t.Errorf("the metrics name others: %v", now)
			}

			c.end(n, bad)
			testkit.Eventually(t, "it is over", func() bool { return n.since(`felix_subscriptions_ended_total{reason="`+c.reason+`"}`) == 1 })
			testkit.Eventually(t, "it is not listed any more", func() bool { return len(n.subscriptions("s")) == 1 })
			testkit.Eventually(t, "its end is logged", func() bool { return len(n.log.with("WARN subscription ended")) > 0 })
			warnings := n.log.with("WARN", "subscription")
			lines := n.log.with("WARN subscription ended", c.text, "subscription="+strconv.FormatUint(slow.ID, 10), "stream=dev/default/s",
				"shard=0", "remote="+slow.Remote, "principal=dev/developer", "reason="+c.reason, "offset=", "behind=")
			if len(warnings) != 1 || len(lines) != 1 {
				t.Errorf("the log says %q", warnings)
			}
			if name == "slow" && len(n.log.with("offset="+strconv.FormatUint(slow.NextOffset, 10))) != 1 {
				t.Errorf("it was at %d, the log says %q", slow.NextOffset, warnings)
			}
		})
	}
}

// A subscription that reads history reports lag, which falls to zero.
func TestLagOfHistorySubscriber(t *testing.T) {
	n := startNode(t)
	n.create("s", queue(0, "CatchUp"))
	p := n.dial()
	n.publish(p, "s", 100)
	s := n.subscribe(n.dial(), "s", client.Earliest())
	testkit.Eventually(t, "it does not go on by itself", func() bool { return n.stateOf("s") == "blocked" })
	before := n.subscriptions("s")[0]
	// Lag in history is not counted in entries or bytes.
	if before.LagRecords < 80 || before.LagEntries+before.LagBytes != 0 {
		t.Errorf("lag %d records, %d batches, %d bytes", before.LagRecords, before.LagEntries, before.LagBytes)
	}
	for range 100 {
		if _, err := s.Next(n.ctx()); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Eventually(t, "it has everything", func() bool {
		l := n.subscriptions("s")[0]
		return l.State == "waiting" && l.LagRecords+l.LagEntries+l.LagBytes+l.Dropped == 0 && l.Delivered == 100
	})
	// CatchUp has no queue limit, but the lag is still counted.
	n.publish(p, "s", 40)
	testkit.Eventually(t, "it stalls again", func() bool {
		l := n.subscriptions("s")[0]
		return l.LagRecords > 0 && l.LagEntries == l.LagRecords && l.LagBytes > l.LagRecords*4<<10
	})
}
