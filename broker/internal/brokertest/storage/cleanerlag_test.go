package storage

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

// missPasses commits the decisions of a former leader that has removed the tombstones below due.
func missPasses(f brokertest.CleanerFixture, before, due uint64) {
	f.T.Helper()
	for _, c := range []shardstate.Command{shardstate.CompactCommand(before, 0, 0), shardstate.CompactCommand(before, due, due)} {
		_, err := f.Leader().Execute(brokertest.Bounded(f.T), c)
		testkit.Must(f.T, err)
	}
}

func wantDelayedReads(f brokertest.CleanerFixture) {
	f.T.Helper()
	s := f.Leader()
	_, _, read := s.Read(f.T.Context(), stream.ReadOptions{})
	_, subscribe := s.Subscribe(stream.SubscribeOptions{Start: wire.StartAt(0)})
	_, cached := s.HistoryVersion(0)
	for op, err := range map[string]error{"read": read, "subscribe": subscribe, "cached read": cached} {
		if e, ok := errors.AsType[*stream.Error](err); !ok || e.Reason != stream.ReasonNotReady {
			f.T.Errorf("%s before the pass: got %v, want %s", op, err, stream.ReasonNotReady)
		}
	}
}

func TestLeaderCatchesUpWithRemovedTombstonesWhileDisabled(t *testing.T) {
	simulateCleaner(t, "Durable", admin.Compaction{}, func(_ *testing.T, f brokertest.CleanerFixture) {
		f.Publish("a1 a b1 b2 c1")
		resume := f.Leader().PauseCleaning()
		missPasses(f, 4, 2)
		wantDelayedReads(f)
		resume()
		f.WantAfter(10*time.Second, "a b1 b2 c1")
	})
}

func TestStalledLeaderServesNoDeletedValue(t *testing.T) {
	simulateCleaner(t, "Durable", brokertest.EagerCompaction(), func(t *testing.T, f brokertest.CleanerFixture) {
		f.Publish("a" + strings.Repeat("1", 400<<10) + " a b1 c1")
		missPasses(f, 3, 2)
		f.Node("a").Disk().SetFree(64 << 10)
		brokertest.AwaitCleaner(t, f.Leader(), "the cleaner stalls", func(s compaction.Status) bool { return s.Stalled })
		wantDelayedReads(f)
		f.Node("a").Disk().Heal()
		f.WantAfter(time.Minute, "b1 c1")
	})
}

func TestLeaderThatMissedPassesServesNoDeletedValue(t *testing.T) {
	settings := brokertest.EagerCompaction()
	settings.TombstoneLifetime = admin.Duration(time.Second)
	simulateCleaner(t, "Quorum", settings, func(t *testing.T, f brokertest.CleanerFixture) {
		st, err := f.Node("a").Admin().Stream(brokertest.Bounded(t), brokertest.Named("s"))
		testkit.Must(t, err)
		f.AwaitInSync()
		time.Sleep(time.Second) // for the followers to open the shard
		late := f.Node("z")
		if brokertest.CleanedShard(late.Broker()) == f.Leader() {
			late = f.Node("b")
		}
		resume := brokertest.CleanedShard(late.Broker()).PauseCleaning()
		f.Publish("a1 a b1")
		time.Sleep(5 * time.Second)
		testkit.Must(t, late.Admin().TransferLeader(brokertest.Bounded(t), st.Shards[0].Group, late.Name, ""))

		c := late.Client()
		_, err = c.Subscribe(brokertest.Bounded(t), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(2)})
		testkit.Must(t, err)
		if got := f.Leader().NextHorizon(wire.HorizonAt(2), 1); got != wire.HorizonAt(0) {
			t.Errorf("horizon from the former leader: got offset %d, want 0", got.Offset())
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if records, err := c.Group(brokertest.StreamOf("s"), "g").Poll(ctx, 0, client.PollOptions{}); err == nil {
			t.Errorf("poll before the pass: got %d records, want an error", len(records))
		}
		time.AfterFunc(time.Second, resume)
		testkit.Retry(t, "read from the start", 100*time.Millisecond, func(ctx context.Context) error {
			events, _, err := c.Read(ctx, brokertest.StreamOf("s"), client.ReadConfig{})
			if err == nil && events[0].Offset == 0 {
				t.Errorf("read from the start: got the deleted value %q, want a later record", events[0].Payload)
			}
			return err
		})
	})
}
