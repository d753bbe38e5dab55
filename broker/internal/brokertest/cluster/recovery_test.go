package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestForcedRecoveryFromAStaleSurvivor(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a, b, z := brokertest.AddMember(c, "a").Start(), brokertest.AddMember(c, "b").Start(), brokertest.AddMember(c, "z").Start()
		c.AwaitInSync()
		ctx := brokertest.Bounded(t)
		create := func(at *simcluster.Node, name, durability string) {
			t.Helper()
			if _, _, err := at.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named(name), Durability: durability}, ""); err != nil {
				t.Fatal(err)
			}
		}
		publish := func(at *simcluster.Node, name, payload string) uint64 {
			t.Helper()
			p, err := at.Client().NewPublisher(brokertest.StreamOf(name), client.PublisherConfig{Idempotent: name != "memory"})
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
		expect := func(at *simcluster.Node, name string, payloads ...string) {
			t.Helper()
			sub, err := at.Client().Subscribe(ctx, brokertest.StreamOf(name), client.SubscribeConfig{Start: client.Earliest()})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = sub.Close() }()
			for _, want := range payloads {
				if e, err := sub.Next(ctx); err != nil || string(e.Payload) != want {
					t.Fatalf("%s through %s: got %q, %v, want %q", name, at.Name, e.Payload, err, want)
				}
			}
		}

		durable := map[string]string{} // by owner
		for i := 0; len(durable) < 3; i++ {
			name := fmt.Sprint("durable-", i)
			create(a, name, "Durable")
			durable[parts.Of(a.Broker()).Cluster.State().Lookup(catalog.Name(brokertest.Named(name))).Places[0].Owner] = name
		}
		create(a, "quorum", "Quorum")
		create(a, "fetched", "Quorum")
		create(a, "memory", "Memory")
		used := map[string]uint64{}
		for _, name := range []string{"quorum", "memory", durable["a"], durable["z"]} {
			used[name] = publish(a, name, "before")
		}
		awaitRecord := func(at *simcluster.Node, name string) *catalog.Entry {
			t.Helper()
			var s *registry.Stream
			testkit.Eventually(t, at.Name+" has the last record of "+name, func() bool {
				s = parts.Of(at.Broker()).Streams.Get(catalog.Name(brokertest.Named(name)))
				return s != nil && s.Status(0).Shard != nil && s.Status(0).Shard.Mark() > used[name]
			})
			return s.Entry
		}
		awaitRecord(z, "quorum")
		request := &broker.Recovery{Cluster: parts.Of(a.Broker()).Cluster.State().Cluster(), Survivor: "z"}
		meta, _ := parts.Of(z.Broker()).Cluster.Group(catalog.MetadataGroup)
		if err := meta.Snapshot(ctx); err != nil {
			t.Fatal(err)
		}
		z.Stop()
		create(a, "missed", "Quorum")
		used["quorum"], used["missed"] = publish(a, "quorum", "lost"), publish(a, "missed", "lost")
		used["fetched"] = publish(a, "fetched", "before")
		fetched := awaitRecord(a, "fetched")
		a.Stop()
		b.Stop()
		// An interrupted snapshot install leaves a shard log that is ahead of the Raft log.
		dir := datadir.ShardDir(simcluster.DataDir, fetched, 0)
		testkit.Must(t, errors.Join(vfs.RemoveAll(z.Disk(), dir), vfs.MkdirAllSync(z.Disk(), dir, 0o700)))
		for _, name := range brokertest.Glob(a, strings.TrimPrefix(dir, simcluster.DataDir), "*") {
			data, err := vfs.ReadFile(a.Disk(), name)
			testkit.Must(t, errors.Join(err, vfs.WriteFileAtomic(z.Disk(), name, data, 0o600)))
		}

		z.Config.Cluster.Recover = request
		z.Start()
		if err := z.Broker().Admin().DeleteStream(ctx, brokertest.Named(durable["a"])); err != nil {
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

		if err := b.TryStart(testkit.Timeout); !errors.Is(err, cluster.ErrRemoved) {
			t.Fatalf("start with an old data directory: %v", err)
		}
		// As on Kubernetes, all brokers get the same settings, whether or not their volume survived.
		b.ReplaceVolume()
		for _, m := range []*simcluster.Node{a, b} {
			own := m.Config.Cluster
			own.Recover, own.Rejoin, own.Founder, own.Join = request, true, "a", []string{z.Config.Cluster.Listen}
			m.Start()
		}
		if kept := brokertest.Glob(a, "removed/*/streams"); len(kept) != 1 {
			t.Errorf("quarantined data of the old member: %v", kept)
		}
		for _, want := range []float64{1, 0} {
			if got := brokertest.Metric(t, a, "felix_cluster_removed_directories"); got != want || len(brokertest.Glob(a, "removed/*/streams")) != int(want) {
				t.Errorf("%v quarantined directories are reported, want %v", got, want)
			}
			testkit.Must(t, z.Admin().DeleteQuarantined(ctx, "a", ""))
		}
		c.AwaitInSync()
		z.Stop()
		publish(a, "quorum", "without the survivor")
		expect(b, "fetched", "before", "after")
		expect(b, "quorum", "before", "after", "without the survivor")
		for _, name := range []string{"quorum", "missed"} {
			_, err := b.Client().Subscribe(ctx, brokertest.StreamOf(name), client.SubscribeConfig{Start: client.At(used[name] + 1)})
			if e, ok := errors.AsType[*client.CursorError](err); !ok || e.Reason != wire.CursorTooOld {
				t.Errorf("resume %s after a lost record: %v", name, err)
			}
		}
		z.Start() // the request does not apply twice
		c.AwaitInSync()
	})
}
