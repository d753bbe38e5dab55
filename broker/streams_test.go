package broker_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// A create that is tried again is the same success.
func TestCreateIsIdempotent(t *testing.T) {
	r := run(t, t.TempDir())
	spec := admin.StreamSpec{Name: named("s"), Shards: 2}
	first, created, err := r.admin().CreateStream(bounded(t), spec, "req-1")
	if err != nil || !created || len(first.Shards) != 2 {
		t.Fatalf("%+v, %v, %v", first, created, err)
	}
	again, created, err := r.admin().CreateStream(bounded(t), spec, "req-1")
	if err != nil || created || again.Incarnation != first.Incarnation {
		t.Errorf("%+v, %v, %v", again, created, err)
	}
	spec.Shards = 3
	if _, _, err := r.admin().CreateStream(bounded(t), spec, "req-2"); !errors.Is(err, &admin.Error{Code: admin.CodeAlreadyExists}) {
		t.Errorf("other settings: %v", err)
	}
}

// Offsets of a deleted stream are not valid in a new stream with the same name.
func TestDeletedAndRecreated(t *testing.T) {
	for _, durability := range []string{"Durable", "Memory"} {
		t.Run(durability, func(t *testing.T) {
			r := run(t, t.TempDir())
			old := r.create(admin.StreamSpec{Name: named("s"), Durability: durability})
			c := r.client()
			publishNumbers(t, c, "s", 0, 50)
			dir := filepath.Join(r.dir, datadir.StreamsDir, tenant, "default", "s", old.Incarnation)
			sub, err := c.Subscribe(bounded(t), streamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
			if err != nil {
				t.Fatal(err)
			}
			if err := r.admin().DeleteStream(bounded(t), named("s")); err != nil {
				t.Fatal(err)
			}
			// Its readers get everything, then the end.
			expectNumbers(t, sub, 0, 50)
			if _, err := sub.Next(bounded(t)); !errors.Is(err, client.ErrClosed) && err == nil {
				t.Error("the subscription goes on")
			}
			if err := r.admin().DeleteStream(bounded(t), named("s")); !errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
				t.Errorf("deleted twice: %v", err)
			}
			testkit.Eventually(t, "its data is gone", func() bool { _, err := os.Stat(dir); return os.IsNotExist(err) })

			fresh := r.create(admin.StreamSpec{Name: named("s"), Durability: durability})
			first := fresh.Shards[0].NextOffset
			if first <= 50 || fresh.Incarnation == old.Incarnation {
				t.Fatalf("starts at %d, incarnation %s", first, fresh.Incarnation)
			}
			publishNumbers(t, c, "s", int(first), 100)
			for _, at := range []uint64{0, 49, 50, first - 1} {
				_, err := c.Subscribe(bounded(t), streamOf("s"), client.SubscribeConfig{Start: client.At(at)})
				cursor, ok := errors.AsType[*client.CursorError](err)
				if !ok || cursor.Reason != "too_old" || cursor.Available != first {
					t.Errorf("resume at %d: %v", at, err)
				}
			}
			readNumbers(t, c, "s", client.At(first), int(first), 100)
		})
	}
}

// A Memory stream's offsets continue after a restart, so that an old cursor is rejected instead of misinterpreted.
func TestMemoryOffsetsAfterARestart(t *testing.T) {
	dir := t.TempDir()
	r := run(t, dir)
	r.create(admin.StreamSpec{Name: named("m"), Durability: "Memory"})
	c := r.client()
	publishNumbers(t, c, "m", 0, 10)
	_ = c.Close()
	r.stop()

	r = run(t, dir)
	st, err := r.admin().Stream(bounded(t), named("m"))
	if err != nil {
		t.Fatal(err)
	}
	first := st.Shards[0].NextOffset
	if first < 10 {
		t.Fatalf("starts at %d", first)
	}
	c = r.client()
	publishNumbers(t, c, "m", int(first), 1)
	_, err = c.Subscribe(bounded(t), streamOf("m"), client.SubscribeConfig{Start: client.At(10)})
	if cursor, ok := errors.AsType[*client.CursorError](err); !ok || cursor.Reason != "too_old" {
		t.Errorf("old cursor: %v", err)
	}
}

func TestUpdateStream(t *testing.T) {
	r := run(t, t.TempDir())
	r.create(admin.StreamSpec{Name: named("s")})
	c := r.client()
	publishNumbers(t, c, "s", 0, 5)
	sub, err := c.Subscribe(bounded(t), streamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sub.Close() }()
	expectNumbers(t, sub, 0, 5)

	// Adding shards does not affect the existing ones.
	st, err := r.admin().UpdateStream(bounded(t), named("s"), admin.StreamChange{Shards: new(uint32(3))})
	if err != nil || len(st.Shards) != 3 || st.Shards[0].NextOffset != 5 || st.Shards[0].Subscriptions != 1 {
		t.Fatalf("%+v, %v", st, err)
	}
	publishNumbers(t, c, "s", 5, 1)
	expectNumbers(t, sub, 5, 1)
	if shards, err := c.Shards(bounded(t), streamOf("s")); err != nil || shards.Count != 3 {
		t.Errorf("%+v, %v", shards, err)
	}

	// Settings apply to the running subscription.
	st, err = r.admin().UpdateStream(bounded(t), named("s"), admin.StreamChange{Queue: &admin.Queue{Entries: 7, OnFull: "CatchUp"}})
	if err != nil || st.Spec.Queue.Entries != 7 || st.Shards[0].NextOffset != 6 {
		t.Fatalf("%+v, %v", st, err)
	}
	publishNumbers(t, c, "s", 6, 3)
	expectNumbers(t, sub, 6, 3)
	subs, err := r.admin().Subscriptions(bounded(t), admin.SubscriptionQuery{})
	if err != nil || len(subs.Subscriptions) != 1 || subs.Subscriptions[0].OnFull != "CatchUp" || subs.Subscriptions[0].Principal != "dev/developer" {
		t.Fatalf("%+v, %v", subs, err)
	}
	// A subscription that an administrator ends resumes automatically.
	if err := r.admin().EndSubscription(bounded(t), subs.Subscriptions[0].ID); err != nil {
		t.Fatal(err)
	}
	publishNumbers(t, c, "s", 9, 1)
	expectNumbers(t, sub, 9, 1)
	if err := r.admin().EndSubscription(bounded(t), 1<<40); !errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
		t.Errorf("a subscription that is not there: %v", err)
	}

	if _, err := r.admin().UpdateStream(bounded(t), named("s"), admin.StreamChange{Shards: new(uint32(1))}); err == nil {
		t.Error("shards were taken away")
	}
	r.create(admin.StreamSpec{Name: named("m"), Durability: "Memory"})
	publishNumbers(t, c, "m", 0, 5)
	if _, err := r.admin().UpdateStream(bounded(t), named("m"), admin.StreamChange{TailBytes: new(int64(1 << 20))}); err != nil {
		t.Fatal(err)
	}
	readNumbers(t, c, "m", client.Earliest(), 0, 5)
	if st, err := r.admin().UpdateStream(bounded(t), named("m"), admin.StreamChange{Shards: new(uint32(2))}); err != nil || len(st.Shards) != 2 {
		t.Errorf("more shards in memory: %+v, %v", st, err)
	}
}

func TestRefusedSpecs(t *testing.T) {
	r := run(t, t.TempDir())
	for _, spec := range []admin.StreamSpec{
		{Name: named("bad/name")},
		{Name: named("s"), Durability: "Quorum"},
		{Name: named("s"), Durability: "Memory", Retention: admin.Retention{MaxAge: broker.Duration(3600e9)}},
		{Name: named("s"), Durability: "Memory", Queue: admin.Queue{OnFull: "CatchUp"}},
	} {
		if _, _, err := r.admin().CreateStream(bounded(t), spec, ""); !errors.Is(err, &admin.Error{Code: admin.CodeInvalidRequest}) {
			t.Errorf("%+v: %v", spec, err)
		}
	}
}
