package broker_test

import (
	"context"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestLeaderThatMissedPassesServesNoDeletedValue(t *testing.T) {
	settings := eagerCompaction()
	settings.TombstoneLifetime = admin.Duration(time.Second)
	simulateCleaner(t, "Quorum", settings, func(t *testing.T, f cleanerFixture) {
		st, err := f.Node("a").Admin().Stream(bounded(t), named("s"))
		testkit.Must(t, err)
		f.AwaitInSync()
		time.Sleep(time.Second) // for the followers to open the shard
		late := f.Node("z")
		if cleanedShard(late.Broker()) == f.leader() {
			late = f.Node("b")
		}
		resume := cleanedShard(late.Broker()).PauseCleaning()
		f.publish("a1 a b1")
		time.Sleep(5 * time.Second)
		testkit.Must(t, late.Admin().TransferLeader(bounded(t), st.Shards[0].Group, late.Name, ""))

		c := late.Client()
		_, err = c.Subscribe(bounded(t), streamOf("s"), client.SubscribeConfig{Start: client.At(2)})
		testkit.Must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if records, err := c.Group(streamOf("s"), "g").Poll(ctx, 0, client.PollOptions{}); err == nil {
			t.Errorf("poll before the pass: got %d records, want an error", len(records))
		}
		time.AfterFunc(time.Second, resume)
		testkit.Retry(t, "read from the start", 100*time.Millisecond, func(ctx context.Context) error {
			events, _, err := c.Read(ctx, streamOf("s"), client.ReadConfig{})
			if err == nil && events[0].Offset == 0 {
				t.Errorf("read from the start: got the deleted value %q, want a later record", events[0].Payload)
			}
			return err
		})
	})
}
