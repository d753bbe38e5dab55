package broker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/datadir"
	"felix.dev/felix/broker/internal/registry"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestForcedRecoveryFromAStaleSurvivor(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	a, b, z := c.add("a").start(), c.add("b").start(), c.add("z").start()
	c.settled(3)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testWait)
	defer cancel()
	create := func(at *memberBroker, name, durability string) {
		t.Helper()
		if _, _, err := at.broker.Admin().CreateStream(ctx, admin.StreamSpec{Name: named(name), Durability: durability}, ""); err != nil {
			t.Fatal(err)
		}
	}
	publish := func(at *memberBroker, name, payload string) uint64 {
		t.Helper()
		p, err := at.client().NewPublisher(streamOf(name), client.PublisherConfig{Idempotent: name != "memory"})
		if err != nil {
			t.Fatal(err)
		}
		pending, err := p.Publish(ctx, client.Message{Payload: []byte(payload)})
		if err != nil {
			t.Fatal(err)
		}
		r, err := pending.Wait(ctx)
		if err != nil {
			t.Fatalf("publish %q to %s: %v", payload, name, err)
		}
		return r.Offset
	}
	expect := func(at *memberBroker, name string, payloads ...string) {
		t.Helper()
		sub, err := at.client().Subscribe(ctx, streamOf(name), client.SubscribeConfig{Start: client.Earliest()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = sub.Close() }()
		for _, want := range payloads {
			if e, err := sub.Next(ctx); err != nil || string(e.Payload) != want {
				t.Fatalf("%s through %s: got %q, %v, want %q", name, at.node, e.Payload, err, want)
			}
		}
	}

	durable := map[string]string{} // by owner
	for i := 0; len(durable) < 3; i++ {
		name := fmt.Sprint("durable-", i)
		create(a, name, "Durable")
		durable[a.broker.member.cluster.State().Lookup(catalog.Name(named(name))).Places[0].Owner] = name
	}
	create(a, "quorum", "Quorum")
	create(a, "fetched", "Quorum")
	create(a, "memory", "Memory")
	used := map[string]uint64{}
	for _, name := range []string{"quorum", "memory", durable["a"], durable["z"]} {
		used[name] = publish(a, name, "before")
	}
	awaitRecord := func(at *memberBroker, name string) *catalog.Entry {
		t.Helper()
		var s *registry.Stream
		testkit.Eventually(t, at.node+" has the last record of "+name, func() bool {
			s = at.broker.streams.Get(catalog.Name(named(name)))
			return s != nil && s.Status(0).Shard != nil && s.Status(0).Shard.Mark() > used[name]
		})
		return s.Entry
	}
	awaitRecord(z, "quorum")
	request := &Recovery{Cluster: a.broker.member.cluster.State().Cluster(), Survivor: "z"}
	meta, _ := z.broker.member.cluster.Group(catalog.MetadataGroup)
	if err := meta.Snapshot(ctx); err != nil {
		t.Fatal(err)
	}
	z.stop()
	create(a, "missed", "Quorum")
	used["quorum"], used["missed"] = publish(a, "quorum", "lost"), publish(a, "missed", "lost")
	used["fetched"] = publish(a, "fetched", "before")
	fetched := awaitRecord(a, "fetched")
	a.stop()
	b.stop()
	// An interrupted snapshot install leaves a shard log that is ahead of the Raft log.
	to := datadir.ShardDir(z.cfg.DataDir, fetched, 0)
	if err := errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(datadir.ShardDir(a.cfg.DataDir, fetched, 0)))); err != nil {
		t.Fatal(err)
	}

	z.cfg.Cluster.Recover = request
	z.start()
	if err := z.broker.Admin().DeleteStream(ctx, named(durable["a"])); err != nil {
		t.Fatalf("delete a stream whose shard was lost: %v", err)
	}
	create(z, durable["a"], "Durable")
	create(z, "missed", "Quorum")
	for name, last := range used {
		if got := publish(z, name, "after"); got <= last+1 {
			t.Errorf("%s continues at offset %d after %d", name, got, last)
		}
	}
	expect(z, durable["z"], "before", "after")
	expect(z, "quorum", "before", "after")

	if _, err := Start(ctx, b.cfg); !errors.Is(err, cluster.ErrRemoved) {
		t.Fatalf("start with an old data directory: %v", err)
	}
	// As on Kubernetes, all brokers get the same settings, whether or not their volume survived.
	if err := os.RemoveAll(b.cfg.DataDir); err != nil {
		t.Fatal(err)
	}
	for _, m := range []*memberBroker{a, b} {
		own := m.cfg.Cluster
		own.Recover, own.Rejoin, own.Founder, own.Join = request, true, "a", []string{z.cfg.Cluster.Listen}
		m.start()
	}
	if kept, _ := filepath.Glob(filepath.Join(a.cfg.DataDir, "removed", "*", "streams")); len(kept) != 1 {
		t.Errorf("quarantined data of the old member: %v", kept)
	}
	c.settled(3)
	z.stop()
	publish(a, "quorum", "without the survivor")
	expect(b, "fetched", "before", "after")
	expect(b, "quorum", "before", "after", "without the survivor")
	for _, name := range []string{"quorum", "missed"} {
		_, err := b.client().Subscribe(ctx, streamOf(name), client.SubscribeConfig{Start: client.At(used[name] + 1)})
		if e, ok := errors.AsType[*client.CursorError](err); !ok || e.Reason != wire.CursorTooOld {
			t.Errorf("resume %s after a lost record: %v", name, err)
		}
	}
	z.start() // the request does not apply twice
	c.settled(3)
}
