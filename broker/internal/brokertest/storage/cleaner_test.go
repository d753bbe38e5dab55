package storage

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func simulateCleaner(t *testing.T, durability string, settings admin.Compaction, test func(*testing.T, brokertest.CleanerFixture), change ...func(*broker.Config)) {
	t.Helper()
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f := brokertest.CleanerFixture{Cluster: brokertest.NewCluster(t), T: t}
		tune := func(cfg *broker.Config) {
			brokertest.SmallFiles(cfg)
			cfg.Tuning.CompactionInterval, cfg.Tuning.CompactionMapBytes = 500*time.Millisecond, 256
			for _, c := range change {
				c(cfg)
			}
		}
		if durability == "Quorum" {
			for _, name := range []string{"a", "b", "z"} {
				brokertest.AddMember(f.Cluster, name, tune).Start()
			}
			f.AwaitInSync()
		} else {
			f.AddStandalone("a", tune).Start()
		}
		brokertest.CreateStream(t, f.Node("a"), admin.StreamSpec{Name: brokertest.Named("s"), Durability: durability, Compaction: settings})
		test(t, f)
	})
}

func TestCleanerRetainsDeduplicationAndCommitStateAcrossPowerLoss(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, durability := range []string{"Durable", "Quorum"} {
		t.Run(durability, func(t *testing.T) {
			settings := brokertest.EagerCompaction()
			settings.TombstoneLifetime = admin.Duration(time.Second)
			simulateCleaner(t, durability, settings, func(t *testing.T, f brokertest.CleanerFixture) {
				repeatable := func() [2]uint64 {
					r, err := f.Dial(f.Nodes()).Publish(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Message{ID: "id", Key: []byte("a"), Payload: []byte("1")})
					testkit.Must(t, err)
					return [2]uint64{r.Offset, f.Send("a2", &stream.Publish{HasProducer: true, Producer: 7})}
				}
				want := repeatable()
				_, err := f.Leader().Commit(brokertest.Bounded(t), stream.Commit{Key: []byte("a"), Event: []byte("3"), Changes: []stream.StateChange{{Key: "k", Value: []byte("v")}}})
				testkit.Must(t, err)
				for key := 'b'; key < 'z'; key++ { // more keys than the map holds
					f.Publish(fmt.Sprintf("%c1 %c", key, key))
				}
				f.Publish("a4 z")
				f.WantAfter(5*time.Second, "a4 z")
				for _, n := range f.Nodes() {
					n.PowerOff()
				}
				brokertest.StartConcurrently(t, f.Nodes()...)
				f.WantAfter(5*time.Second, "a4 z")
				if got := repeatable(); got != want {
					t.Errorf("repeat removed records: got offsets %v, want %v", got, want)
				}
				if got, err := f.Leader().StateGet(brokertest.Bounded(t), "k"); err != nil || string(got.Value) != "v" {
					t.Errorf("read commit state: got %q, %v; want v", got.Value, err)
				}
			})
		})
	}
}

func TestCleanerKeepsLagAndTombstonesDespiteAClockStep(t *testing.T) {
	const lag = admin.Duration(time.Minute)
	simulateCleaner(t, "Durable", admin.Compaction{Enabled: true, MinLag: lag, TombstoneLifetime: lag}, func(t *testing.T, f brokertest.CleanerFixture) {
		f.Publish("a1 b1 a2 b")
		time.Sleep(40 * time.Second)
		f.Publish("a3 c1")
		f.Node("a").StepClock(48 * time.Hour)
		f.WantAfter(15*time.Second, "a1 b1 a2 b a3 c1")
		f.WantAfter(10*time.Second, "a2 b a3 c1")
		f.WantAfter(50*time.Second, "b a3 c1")
		f.WantAfter(10*time.Second, "a3 c1")

		time.Sleep(time.Minute)
		s := f.Leader()
		want, revision := s.Cleaning().Status(), s.Tables().Revision()
		f.Node("a").Disk().Inject(faultfs.Fault{Op: faultfs.OpRead, Name: brokertest.InStream("s"), Times: -1})
		time.Sleep(3 * time.Minute)
		if got := s.Cleaning().Status(); got != want || s.Tables().Revision() != revision {
			t.Errorf("idle with failing reads: got %+v at revision %d, want %+v at %d", got, s.Tables().Revision(), want, revision)
		}
	})
}

func TestCleanerOfAnAbsentReplicaRemovesNothingOnceDisabled(t *testing.T) {
	simulateCleaner(t, "Quorum", brokertest.EagerCompaction(), func(t *testing.T, f brokertest.CleanerFixture) {
		verify := func(skipped int) {
			t.Helper()
			a := f.Node("a").Broker()
			v, err := parts.Of(a).Consistency.VerifyGroup(brokertest.Bounded(t), parts.Of(a).Cluster.State().List()[0].Places[0].Group, "")
			if err != nil || len(v.Differences) > 0 || len(v.Skipped) != skipped || v.Records == 0 {
				t.Errorf("verify: got %+v, %v; want records, no difference and %d skipped", v, err, skipped)
			}
		}
		f.Node("z").Stop()
		f.Publish("a1 a2 b1")
		f.WantAfter(3*time.Second, "a2 b1")
		f.Configure(admin.Compaction{})
		f.Publish("a3 c1")
		f.WantAfter(3*time.Second, "a2 b1 a3 c1")
		f.Node("z").Start()
		f.AwaitInSync()
		time.Sleep(3 * time.Second)
		verify(1)
		f.Configure(brokertest.EagerCompaction())
		f.WantAfter(3*time.Second, "b1 a3 c1")
		verify(0)
	})
}

func TestCleanerIsInterrupted(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(brokertest.CleanerFixture){
		"disabled": func(f brokertest.CleanerFixture) {
			f.Configure(admin.Compaction{})
			f.WantAfter(time.Minute, "a1 a2 b1")
		},
		"restart": func(f brokertest.CleanerFixture) {
			f.Node("a").Stop()
			f.Node("a").Start()
			f.WantAfter(time.Minute, "a2 b1")
		},
		"deleted": func(f brokertest.CleanerFixture) {
			testkit.Must(f.T, parts.Of(f.Node("a").Broker()).Streams.Delete(brokertest.Bounded(f.T), brokertest.Named("s").CatalogName(), catalog.Condition{}))
			time.Sleep(time.Minute)
			if got := brokertest.Glob(f.Node("a"), "streams/*/*/s/*/*"); len(got) > 0 {
				f.T.Errorf("list the deleted stream: got %v, want no files", got)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateCleaner(t, "Durable", brokertest.EagerCompaction(), func(t *testing.T, f brokertest.CleanerFixture) {
				f.Publish("a1 a2 b1")
				f.Node("a").Disk().SetReadLatency(500 * time.Millisecond)
				brokertest.AwaitCleaner(t, f.Leader(), "a pass runs", func(s compaction.Status) bool { return s.Running })
				interrupt(f)
			})
		})
	}
}

func TestCleanerStallsWithoutFreeSpace(t *testing.T) {
	simulateCleaner(t, "Durable", brokertest.EagerCompaction(), func(t *testing.T, f brokertest.CleanerFixture) {
		a := f.Node("a")
		f.Publish("a" + strings.Repeat("1", 400<<10) + " a2 b1")
		a.Disk().SetFree(64 << 10)
		brokertest.AwaitCleaner(t, f.Leader(), "the cleaner stalls", func(s compaction.Status) bool { return s.Stalled && s.Error != "" && s.Passes == 0 })
		a.Disk().Heal()
		brokertest.AwaitCleaner(t, f.Leader(), "the cleaner recovers", func(s compaction.Status) bool { return !s.Stalled && s.RemovedBytes > 300<<10 })
		f.WantAfter(0, "a2 b1")
	})
}

func TestCleanerRetainsTombstonesForALifetimeAfterALatePass(t *testing.T) {
	simulateCleaner(t, "Durable", admin.Compaction{}, func(_ *testing.T, f brokertest.CleanerFixture) {
		f.Publish("a1 a b1")
		missPasses(f, 2, 0)
		f.WantAfter(30*time.Second, "a1 a b1")
		f.Configure(admin.Compaction{Enabled: true, TombstoneLifetime: admin.Duration(20 * time.Second)})
		f.WantAfter(19*time.Second, "a b1")
		f.WantAfter(4*time.Second, "b1")
	})
}

func TestCleanerLeavesNoLagForABlockingSubscriber(t *testing.T) {
	simulateCleaner(t, "Durable", brokertest.EagerCompaction(), func(t *testing.T, f brokertest.CleanerFixture) {
		_, err := f.Node("a").Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Queue: &admin.Queue{Entries: 8, OnFull: "Block"}})
		testkit.Must(t, err)
		sub, err := f.Leader().Subscribe(stream.SubscribeOptions{ID: 1, Offsets: true})
		testkit.Must(t, err)
		defer sub.Close()
		f.Publish("a1 a2 a3 a4 a5 a6 b1")
		f.WantAfter(2*time.Second, "a6 b1")
		delivered := 0
		for p, status := sub.Next(1<<16, 1<<16); status == stream.Ready; p, status = sub.Next(1<<16, 1<<16) {
			delivered += p.Records
			sub.Advance(p)
		}
		if filled, _ := f.Leader().QueueFill(); filled != 0 || delivered != 2 {
			t.Errorf("catch up: got %d records and a queue fill of %v, want 2 and 0", delivered, filled)
		}
	})
}

func TestCleanerRemovalsReachARelay(t *testing.T) {
	simulateCleaner(t, "Durable", brokertest.EagerCompaction(), func(t *testing.T, f brokertest.CleanerFixture) {
		c := f.AddRelay("relay", f.Nodes()).Start().Client()
		subscribe := func() *client.Subscription {
			sub, err := c.Subscribe(t.Context(), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
			testkit.Must(t, err)
			t.Cleanup(func() { _ = sub.Close() })
			return sub
		}
		live := subscribe()
		f.Publish("a1 a2 b3")
		time.Sleep(75 * time.Second)
		late := subscribe()
		f.Publish("c4")
		for sub, payloads := range map[*client.Subscription]string{live: "1234", late: "234"} {
			for _, want := range payloads {
				if e, err := sub.Next(brokertest.Bounded(t)); err != nil || string(e.Payload) != string(want) || e.Gap != 0 {
					t.Fatalf("read %s through the relay: got %+v, %v; want %c", payloads, e, err, want)
				}
			}
		}
	})
}

func TestCleanerRetainsProducersDespiteACorruptSnapshot(t *testing.T) {
	simulateCleaner(t, "Durable", brokertest.EagerCompaction(), func(t *testing.T, f brokertest.CleanerFixture) {
		a, want := f.Node("a"), f.Send("a1", &stream.Publish{HasProducer: true, Producer: 7})
		f.Publish("a2 b1")
		f.WantAfter(3*time.Second, "a2 b1")
		for _, pattern := range []string{"0*.state", "compaction.state"} { // the first restart repairs the snapshot
			a.Stop()
			testkit.Must(t, vfs.WriteFileAtomic(a.Disk(), slices.Max(brokertest.Glob(a, "streams/*/*/s/*/0/"+pattern)), []byte("corrupt"), 0o600))
			a.Start()
			if got := f.Send("a1", &stream.Publish{HasProducer: true, Producer: 7}); got != want {
				t.Fatalf("retry with a corrupt %s: got offset %d, want %d", pattern, got, want)
			}
		}
	})
}

func TestCleanerLetsTheNewestRecordSupersede(t *testing.T) {
	settings := brokertest.EagerCompaction()
	settings.TombstoneLifetime = admin.Duration(time.Second)
	simulateCleaner(t, "Quorum", settings, func(t *testing.T, f brokertest.CleanerFixture) {
		for _, step := range [][2]string{{"a1 b1 a2", "b1 a2"}, {"b", "a2 b"}, {"a", "a"}, {"c1", "c1"}} {
			f.Publish(step[0])
			f.WantAfter(5*time.Second, step[1])
			if got := f.Leader().Cleaning().Status().DirtyBytes; got != 0 {
				t.Errorf("publish %s: got %d pending bytes, want 0", step[0], got)
			}
		}
	})
}
