package storage

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// A create that is tried again is the same success.
func TestCreateIsIdempotent(t *testing.T) {
	r := brokertest.StartDev(t, t.TempDir())
	spec := admin.StreamSpec{Name: brokertest.Named("s"), Shards: 2}
	first, created, err := r.Admin().CreateStream(brokertest.Bounded(t), spec, "req-1")
	if err != nil || !created || len(first.Shards) != 2 {
		t.Fatalf("%+v, %v, %v", first, created, err)
	}
	again, created, err := r.Admin().CreateStream(brokertest.Bounded(t), spec, "req-1")
	if err != nil || created || again.Incarnation != first.Incarnation {
		t.Errorf("%+v, %v, %v", again, created, err)
	}
	spec.Shards = 3
	if _, _, err := r.Admin().CreateStream(brokertest.Bounded(t), spec, "req-2"); !errors.Is(err, &admin.Error{Code: admin.CodeAlreadyExists}) {
		t.Errorf("other settings: %v", err)
	}
}

// Offsets of a deleted stream are not valid in a new stream with the same name.
func TestDeletedAndRecreated(t *testing.T) {
	for _, durability := range []string{"Durable", "Memory"} {
		t.Run(durability, func(t *testing.T) {
			r := brokertest.StartDev(t, t.TempDir())
			old := r.Create(admin.StreamSpec{Name: brokertest.Named("s"), Durability: durability})
			c := r.Client()
			brokertest.PublishNumbers(t, c, "s", 0, 50)
			dir := filepath.Join(r.Dir, datadir.StreamsDir, simcluster.Tenant, "default", "s", old.Incarnation)
			sub, err := c.Subscribe(brokertest.Bounded(t), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
			if err != nil {
				t.Fatal(err)
			}
			if err := r.Admin().DeleteStream(brokertest.Bounded(t), brokertest.Named("s")); err != nil {
				t.Fatal(err)
			}
			// Its readers get everything, then the end.
			brokertest.ExpectNumbers(t, sub, 0, 50)
			if _, err := sub.Next(brokertest.Bounded(t)); !errors.Is(err, client.ErrClosed) && err == nil {
				t.Error("the subscription goes on")
			}
			if err := r.Admin().DeleteStream(brokertest.Bounded(t), brokertest.Named("s")); !errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
				t.Errorf("deleted twice: %v", err)
			}
			testkit.Eventually(t, "its data is gone", func() bool { _, err := os.Stat(dir); return os.IsNotExist(err) })

			fresh := r.Create(admin.StreamSpec{Name: brokertest.Named("s"), Durability: durability})
			first := fresh.Shards[0].NextOffset
			if first <= 50 || fresh.Incarnation == old.Incarnation {
				t.Fatalf("starts at %d, incarnation %s", first, fresh.Incarnation)
			}
			brokertest.PublishNumbers(t, c, "s", int(first), 100)
			for _, at := range []uint64{0, 49, 50, first - 1} {
				_, err := c.Subscribe(brokertest.Bounded(t), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(at)})
				cursor, ok := errors.AsType[*client.CursorError](err)
				if !ok || cursor.Reason != "too_old" || cursor.Available != first {
					t.Errorf("resume at %d: %v", at, err)
				}
			}
			brokertest.ReadNumbers(t, c, "s", client.At(first), int(first), 100)
		})
	}
}

// A Memory stream's offsets continue after a restart, so that an old cursor is rejected instead of misinterpreted.
func TestMemoryOffsetsAfterARestart(t *testing.T) {
	dir := t.TempDir()
	r := brokertest.StartDev(t, dir)
	r.Create(admin.StreamSpec{Name: brokertest.Named("m"), Durability: "Memory"})
	c := r.Client()
	brokertest.PublishNumbers(t, c, "m", 0, 10)
	_ = c.Close()
	r.Stop()

	r = brokertest.StartDev(t, dir)
	st, err := r.Admin().Stream(brokertest.Bounded(t), brokertest.Named("m"))
	if err != nil {
		t.Fatal(err)
	}
	first := st.Shards[0].NextOffset
	if first < 10 {
		t.Fatalf("starts at %d", first)
	}
	c = r.Client()
	brokertest.PublishNumbers(t, c, "m", int(first), 1)
	_, err = c.Subscribe(brokertest.Bounded(t), brokertest.StreamOf("m"), client.SubscribeConfig{Start: client.At(10)})
	if cursor, ok := errors.AsType[*client.CursorError](err); !ok || cursor.Reason != "too_old" {
		t.Errorf("old cursor: %v", err)
	}
}

func TestUpdateStream(t *testing.T) {
	r := brokertest.StartDev(t, t.TempDir())
	r.Create(admin.StreamSpec{Name: brokertest.Named("s")})
	c := r.Client()
	brokertest.PublishNumbers(t, c, "s", 0, 5)
	sub, err := c.Subscribe(brokertest.Bounded(t), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sub.Close() }()
	brokertest.ExpectNumbers(t, sub, 0, 5)

	// Adding shards does not affect the existing ones.
	st, err := r.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(3))})
	if err != nil || len(st.Shards) != 3 || st.Shards[0].NextOffset != 5 || st.Shards[0].Subscriptions != 1 {
		t.Fatalf("%+v, %v", st, err)
	}
	brokertest.PublishNumbers(t, c, "s", 5, 1)
	brokertest.ExpectNumbers(t, sub, 5, 1)
	if shards, err := c.Shards(brokertest.Bounded(t), brokertest.StreamOf("s")); err != nil || shards.Count != 3 {
		t.Errorf("%+v, %v", shards, err)
	}

	// Settings apply to the running subscription.
	st, err = r.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Queue: &admin.Queue{Entries: 7, OnFull: "CatchUp"}})
	if err != nil || st.Spec.Queue.Entries != 7 || st.Shards[0].NextOffset != 6 {
		t.Fatalf("%+v, %v", st, err)
	}
	brokertest.PublishNumbers(t, c, "s", 6, 3)
	brokertest.ExpectNumbers(t, sub, 6, 3)
	subs, err := r.Admin().Subscriptions(brokertest.Bounded(t), admin.SubscriptionQuery{})
	if err != nil || len(subs.Subscriptions) != 1 || subs.Subscriptions[0].OnFull != "CatchUp" || subs.Subscriptions[0].Principal != "dev/developer" {
		t.Fatalf("%+v, %v", subs, err)
	}
	// A subscription that an administrator ends resumes automatically.
	if err := r.Admin().EndSubscription(brokertest.Bounded(t), subs.Subscriptions[0].ID); err != nil {
		t.Fatal(err)
	}
	brokertest.PublishNumbers(t, c, "s", 9, 1)
	brokertest.ExpectNumbers(t, sub, 9, 1)
	if err := r.Admin().EndSubscription(brokertest.Bounded(t), 1<<40); !errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
		t.Errorf("a subscription that is not there: %v", err)
	}

	if _, err := r.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(1))}); err == nil {
		t.Error("shards were taken away")
	}
	r.Create(admin.StreamSpec{Name: brokertest.Named("m"), Durability: "Memory"})
	brokertest.PublishNumbers(t, c, "m", 0, 5)
	if _, err := r.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("m"), admin.StreamChange{TailBytes: new(int64(1 << 20))}); err != nil {
		t.Fatal(err)
	}
	brokertest.ReadNumbers(t, c, "m", client.Earliest(), 0, 5)
	if st, err := r.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("m"), admin.StreamChange{Shards: new(uint32(2))}); err != nil || len(st.Shards) != 2 {
		t.Errorf("more shards in memory: %+v, %v", st, err)
	}
}

func TestRefusedSpecs(t *testing.T) {
	r := brokertest.StartDev(t, t.TempDir())
	for _, spec := range []admin.StreamSpec{
		{Name: brokertest.Named("bad/name")},
		{Name: brokertest.Named("s"), Durability: "Quorum"},
		{Name: brokertest.Named("s"), Durability: "Memory", Retention: admin.Retention{MaxAge: broker.Duration(3600e9)}},
		{Name: brokertest.Named("s"), Durability: "Memory", Queue: admin.Queue{OnFull: "CatchUp"}},
	} {
		if _, _, err := r.Admin().CreateStream(brokertest.Bounded(t), spec, ""); !errors.Is(err, &admin.Error{Code: admin.CodeInvalidRequest}) {
			t.Errorf("%+v: %v", spec, err)
		}
	}
}
