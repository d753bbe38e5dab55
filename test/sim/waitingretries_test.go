package sim

import (
	"context"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/copy/backup/backuptest"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// jobs is the only consumer of a Quorum stream with one shard.
type jobs struct {
	t      *testing.T
	client *client.Client
	stream client.Stream
}

func (j *jobs) publish(records int) {
	p, err := j.client.NewPublisher(j.stream, client.PublisherConfig{})
	testkit.Must(j.t, err)
	for range records {
		_, err := p.Publish(j.t.Context(), client.Message{Payload: []byte("job")})
		testkit.Must(j.t, err)
	}
	testkit.Must(j.t, p.Close(j.t.Context()))
}

// settleAll applies an action to every record that the group delivers now, and requires their number and attempt.
func (j *jobs) settleAll(when string, action wire.GroupRange, want int, wantAttempt uint32) {
	j.t.Helper()
	seen := map[uint64]bool{}
	for {
		var records []client.Delivery
		testkit.Retry(j.t, "poll "+when, retryPause, func(ctx context.Context) (err error) {
			records, err = j.client.Group(j.stream, "g").Poll(ctx, 0, client.PollOptions{MaxRecords: 1000})
			return err
		})
		if len(records) == 0 {
			break
		}
		settle := &wire.GroupSettle{GroupRef: wire.GroupRef{StreamRef: wire.StreamRef{TenantID: "dev", Namespace: "default", Stream: j.stream.Name}, Group: "g"}}
		for _, d := range records {
			if seen[d.Offset] || d.Attempts != wantAttempt {
				j.t.Fatalf("%s: got offset %d in attempt %d (repeated: %t), want it once in attempt %d", when, d.Offset, d.Attempts, seen[d.Offset], wantAttempt)
			}
			seen[d.Offset] = true
			r := action
			r.Offset, r.Count, r.Attempts, r.Millis = d.Offset, 1, d.Attempts, action.Millis+min(action.Millis, d.Offset%997)
			settle.Ranges = append(settle.Ranges, r)
		}
		_, err := j.client.Request(j.t.Context(), settle, nil)
		testkit.Must(j.t, err)
	}
	if len(seen) != want {
		j.t.Fatalf("%s: got %d records, want %d", when, len(seen), want)
	}
}

func TestWaitingRetriesSurviveFailoverAndRestore(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const retries, delay = 100_000, 3 * time.Minute
	fail, ack := wire.GroupRange{Action: wire.GroupActionRetry, Millis: uint64(delay.Milliseconds())}, wire.GroupRange{Action: wire.GroupActionAck}
	testkit.Simulate(t, func(t *testing.T) {
		c, name, dir := simcluster.Start(t, 3), adminName("jobs"), t.TempDir()
		_, _, err := c.Members()[0].Admin().CreateStream(t.Context(), admin.StreamSpec{Name: name, Durability: "Quorum"}, "")
		testkit.Must(t, err)
		j := &jobs{t, c.Members()[0].Client(func(cfg *client.Config) { cfg.Addrs = c.ClientConfig(c.Members()...).Addrs }), client.Stream{Namespace: "default", Name: "jobs"}}
		j.publish(retries)
		j.settleAll("on the first attempt", fail, retries, 1)

		st, err := c.Members()[0].Admin().Stream(t.Context(), name)
		testkit.Must(t, err)
		leader := c.Node(st.Shards[0].Leader)
		leader.Kill()
		j.publish(10)
		j.settleAll("after the failover", ack, 10, 1)
		leader.Start()

		testkit.Retry(t, "back up", time.Second, func(ctx context.Context) error { return backuptest.Create(ctx, dir, leader.Admin(), name) })
		for _, n := range c.Members() {
			n.Stop()
		}
		restored := c.AddStandalone("restored").Start()
		testkit.Must(t, backuptest.Restore(t.Context(), dir, restored.Admin(), time.Time{}))
		j.client = restored.Client()
		j.publish(10)
		j.settleAll("after the restore", ack, 10, 1)
		time.Sleep(delay + time.Second)
		j.settleAll("after the delay", ack, retries, 2)
	})
}
