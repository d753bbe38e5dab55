package broker_test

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
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// cleanerFixture has the compacted stream s, on a standalone broker or on three members.
type cleanerFixture struct {
	*simcluster.Cluster

	t *testing.T
}

func eagerCompaction() admin.Compaction {
	return admin.Compaction{Enabled: true, MaxLag: admin.Duration(time.Millisecond)}
}

func simulateCleaner(t *testing.T, durability string, settings admin.Compaction, test func(*testing.T, cleanerFixture)) {
	t.Helper()
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f := cleanerFixture{newCluster(t), t}
		tune := func(cfg *broker.Config) {
			smallFiles(cfg)
			cfg.Tuning.CompactionInterval, cfg.Tuning.CompactionMapBytes = 500*time.Millisecond, 256
		}
		if durability == "Quorum" {
			for _, name := range []string{"a", "b", "z"} {
				addMember(f.Cluster, name, tune).Start()
			}
			f.AwaitInSync()
		} else {
			f.AddStandalone("a", tune).Start()
		}
		createStream(t, f.Node("a"), admin.StreamSpec{Name: named("s"), Durability: durability, Compaction: settings})
		test(t, f)
	})
}

func cleanedShard(b *broker.Broker) *backend.Shard {
	if b == nil || b.Streams().Get(named("s").CatalogName()) == nil {
		return nil
	}
	return b.Streams().Get(named("s").CatalogName()).Status(0).Shard
}

func (f cleanerFixture) leader() (s *backend.Shard) {
	f.t.Helper()
	testkit.Eventually(f.t, "the shard has a leader", func() bool {
		return slices.ContainsFunc(f.Nodes(), func(n *simcluster.Node) bool {
			s = cleanedShard(n.Broker())
			return s != nil && s.Leads()
		})
	})
	return s
}

// send publishes a record whose key is its first letter. A single letter is a tombstone.
func (f cleanerFixture) send(record string, p *stream.Publish) uint64 {
	f.t.Helper()
	done := make(chan stream.Result, 1)
	p.Records, p.Done = wire.RecordsOf([]byte(record[1:])), func(r stream.Result) { done <- r }
	p.Records.Meta = p.Records.Meta.Append(1, wire.Attributes{Keyed: true, Key: []byte(record[:1]), Null: len(record) == 1})
	f.leader().Publish(p)
	r := <-done
	testkit.Must(f.t, r.Err)
	return r.Offset
}

func (f cleanerFixture) publish(records string) {
	f.t.Helper()
	for record := range strings.FieldsSeq(records) {
		f.send(record, new(stream.Publish))
	}
}

func (f cleanerFixture) configure(settings admin.Compaction) {
	f.t.Helper()
	replaceCompaction(f.t, f.Node("a").Admin(), settings)
}

// wantAfter checks the records of every running replica after some simulated time.
func (f cleanerFixture) wantAfter(delay time.Duration, want string) {
	f.t.Helper()
	time.Sleep(delay)
	f.leader()
	for _, n := range f.Nodes() {
		if s := cleanedShard(n.Broker()); s != nil {
			records, _, err := s.Read(f.t.Context(), stream.ReadOptions{From: s.Oldest()})
			var got []string
			for _, r := range records {
				got = append(got, string(r.Key)+string(r.Payload))
			}
			if err != nil || strings.Join(got, " ") != want {
				f.t.Fatalf("read on %s: got %v, %v with %+v; want [%s]", n.Name, got, err, s.Cleaning().Status(), want)
			}
		}
	}
}

func awaitCleaner(t testing.TB, s *backend.Shard, what string, ok func(compaction.Status) bool) {
	t.Helper()
	testkit.Eventually(t, what, func() bool { return ok(s.Cleaning().Status()) }, func() string { return fmt.Sprintf("%+v", s.Cleaning().Status()) })
}

func TestCleanerRetainsDeduplicationAndCommitStateAcrossPowerLoss(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, durability := range []string{"Durable", "Quorum"} {
		t.Run(durability, func(t *testing.T) {
			settings := eagerCompaction()
			settings.TombstoneLifetime = admin.Duration(time.Second)
			simulateCleaner(t, durability, settings, func(t *testing.T, f cleanerFixture) {
				repeatable := func() [2]uint64 {
					r, err := f.Dial(f.Nodes()).Publish(bounded(t), streamOf("s"), client.Message{ID: "id", Key: []byte("a"), Payload: []byte("1")})
					testkit.Must(t, err)
					return [2]uint64{r.Offset, f.send("a2", &stream.Publish{HasProducer: true, Producer: 7})}
				}
				want := repeatable()
				_, err := f.leader().Commit(bounded(t), stream.Commit{Key: []byte("a"), Event: []byte("3"), Changes: []stream.StateChange{{Key: "k", Value: []byte("v")}}})
				testkit.Must(t, err)
				for key := 'b'; key < 'z'; key++ { // more keys than the map holds
					f.publish(fmt.Sprintf("%c1 %c", key, key))
				}
				f.publish("a4 z")
				f.wantAfter(5*time.Second, "a4 z")
				for _, n := range f.Nodes() {
					n.PowerOff()
				}
				startConcurrently(t, f.Nodes()...)
				f.wantAfter(5*time.Second, "a4 z")
				if got := repeatable(); got != want {
					t.Errorf("repeat removed records: got offsets %v, want %v", got, want)
				}
				if got, err := f.leader().StateGet(bounded(t), "k"); err != nil || string(got.Value) != "v" {
					t.Errorf("read commit state: got %q, %v; want v", got.Value, err)
				}
			})
		})
	}
}

func TestCleanerKeepsLagAndTombstonesDespiteAClockStep(t *testing.T) {
	const lag = admin.Duration(time.Minute)
	simulateCleaner(t, "Durable", admin.Compaction{Enabled: true, MinLag: lag, TombstoneLifetime: lag}, func(t *testing.T, f cleanerFixture) {
		f.publish("a1 b1 a2 b")
		time.Sleep(40 * time.Second)
		f.publish("a3 c1")
		f.Node("a").StepClock(48 * time.Hour)
		f.wantAfter(15*time.Second, "a1 b1 a2 b a3 c1")
		f.wantAfter(10*time.Second, "a2 b a3 c1")
		f.wantAfter(50*time.Second, "b a3 c1")
		f.wantAfter(10*time.Second, "a3 c1")

		time.Sleep(time.Minute)
		s := f.leader()
		want, revision := s.Cleaning().Status(), s.Tables().Revision()
		f.Node("a").Disk().Inject(faultfs.Fault{Op: faultfs.OpRead, Name: inStream("s"), Times: -1})
		time.Sleep(3 * time.Minute)
		if got := s.Cleaning().Status(); got != want || s.Tables().Revision() != revision {
			t.Errorf("idle with failing reads: got %+v at revision %d, want %+v at %d", got, s.Tables().Revision(), want, revision)
		}
	})
}

func TestCleanerOfAnAbsentReplicaRemovesNothingOnceDisabled(t *testing.T) {
	simulateCleaner(t, "Quorum", eagerCompaction(), func(t *testing.T, f cleanerFixture) {
		verify := func(skipped int) {
			t.Helper()
			a := f.Node("a").Broker()
			v, err := a.Consistency().VerifyGroup(bounded(t), a.Cluster().State().List()[0].Places[0].Group, "")
			if err != nil || len(v.Differences) > 0 || len(v.Skipped) != skipped || v.Records == 0 {
				t.Errorf("verify: got %+v, %v; want records, no difference and %d skipped", v, err, skipped)
			}
		}
		f.Node("z").Stop()
		f.publish("a1 a2 b1")
		f.wantAfter(3*time.Second, "a2 b1")
		f.configure(admin.Compaction{})
		f.publish("a3 c1")
		f.wantAfter(3*time.Second, "a2 b1 a3 c1")
		f.Node("z").Start()
		f.AwaitInSync()
		time.Sleep(3 * time.Second)
		verify(1)
		f.configure(eagerCompaction())
		f.wantAfter(3*time.Second, "b1 a3 c1")
		verify(0)
	})
}

func TestCleanerIsInterrupted(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(cleanerFixture){
		"disabled": func(f cleanerFixture) {
			f.configure(admin.Compaction{})
			f.wantAfter(time.Minute, "a1 a2 b1")
		},
		"restart": func(f cleanerFixture) {
			f.Node("a").Stop()
			f.Node("a").Start()
			f.wantAfter(time.Minute, "a2 b1")
		},
		"deleted": func(f cleanerFixture) {
			testkit.Must(f.t, f.Node("a").Broker().Streams().Delete(bounded(f.t), named("s").CatalogName(), catalog.Condition{}))
			time.Sleep(time.Minute)
			if got := glob(f.Node("a"), "streams/*/*/s/*/*"); len(got) > 0 {
				f.t.Errorf("list the deleted stream: got %v, want no files", got)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateCleaner(t, "Durable", eagerCompaction(), func(t *testing.T, f cleanerFixture) {
				f.publish("a1 a2 b1")
				f.Node("a").Disk().SetReadLatency(500 * time.Millisecond)
				awaitCleaner(t, f.leader(), "a pass runs", func(s compaction.Status) bool { return s.Running })
				interrupt(f)
			})
		})
	}
}

func TestCleanerStallsWithoutFreeSpace(t *testing.T) {
	simulateCleaner(t, "Durable", eagerCompaction(), func(t *testing.T, f cleanerFixture) {
		a := f.Node("a")
		f.publish("a" + strings.Repeat("1", 400<<10) + " a2 b1")
		a.Disk().SetFree(64 << 10)
		awaitCleaner(t, f.leader(), "the cleaner stalls", func(s compaction.Status) bool { return s.Stalled && s.Error != "" && s.Passes == 0 })
		a.Disk().Heal()
		awaitCleaner(t, f.leader(), "the cleaner recovers", func(s compaction.Status) bool { return !s.Stalled && s.RemovedBytes > 300<<10 })
		f.wantAfter(0, "a2 b1")
	})
}

func TestCleanerRetainsTombstonesForALifetimeAfterALatePass(t *testing.T) {
	simulateCleaner(t, "Durable", admin.Compaction{}, func(_ *testing.T, f cleanerFixture) {
		f.publish("a1 a b1")
		f.missPasses(2, 0)
		f.wantAfter(30*time.Second, "a1 a b1")
		f.configure(admin.Compaction{Enabled: true, TombstoneLifetime: admin.Duration(20 * time.Second)})
		f.wantAfter(19*time.Second, "a b1")
		f.wantAfter(4*time.Second, "b1")
	})
}

func TestCleanerPausesDuringAMove(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		moves := newMoveFixture(t, admin.Retention{})
		f := cleanerFixture{moves.Cluster, t}
		f.publish(strings.Repeat("a"+strings.Repeat("1", moveRate/2)+" ", 16) + "a2 b1")
		source := f.leader()
		moves.begin()
		f.configure(eagerCompaction())
		awaitCleaner(t, source, "the cleaner pauses", func(s compaction.Status) bool { return strings.Contains(s.Paused, "moving") && s.Passes == 0 })
		moves.settle()
		f.wantAfter(10*time.Second, "a2 b1")
	})
}

func TestCleanerLeavesNoLagForABlockingSubscriber(t *testing.T) {
	simulateCleaner(t, "Durable", eagerCompaction(), func(t *testing.T, f cleanerFixture) {
		_, err := f.Node("a").Admin().UpdateStream(bounded(t), named("s"), admin.StreamChange{Queue: &admin.Queue{Entries: 8, OnFull: "Block"}})
		testkit.Must(t, err)
		sub, err := f.leader().Subscribe(stream.SubscribeOptions{ID: 1, Offsets: true})
		testkit.Must(t, err)
		defer sub.Close()
		f.publish("a1 a2 a3 a4 a5 a6 b1")
		f.wantAfter(2*time.Second, "a6 b1")
		delivered := 0
		for p, status := sub.Next(1<<16, 1<<16); status == stream.Ready; p, status = sub.Next(1<<16, 1<<16) {
			delivered += p.Records
			sub.Advance(p)
		}
		if filled, _ := f.leader().QueueFill(); filled != 0 || delivered != 2 {
			t.Errorf("catch up: got %d records and a queue fill of %v, want 2 and 0", delivered, filled)
		}
	})
}

func TestCleanerRemovalsReachARelay(t *testing.T) {
	simulateCleaner(t, "Durable", eagerCompaction(), func(t *testing.T, f cleanerFixture) {
		c := f.AddRelay("relay", f.Nodes()).Start().Client()
		subscribe := func() *client.Subscription {
			sub, err := c.Subscribe(t.Context(), streamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
			testkit.Must(t, err)
			t.Cleanup(func() { _ = sub.Close() })
			return sub
		}
		live := subscribe()
		f.publish("a1 a2 b3")
		time.Sleep(75 * time.Second)
		late := subscribe()
		f.publish("c4")
		for sub, payloads := range map[*client.Subscription]string{live: "1234", late: "234"} {
			for _, want := range payloads {
				if e, err := sub.Next(bounded(t)); err != nil || string(e.Payload) != string(want) || e.Gap != 0 {
					t.Fatalf("read %s through the relay: got %+v, %v; want %c", payloads, e, err, want)
				}
			}
		}
	})
}

func TestCleanerRetainsProducersDespiteACorruptSnapshot(t *testing.T) {
	simulateCleaner(t, "Durable", eagerCompaction(), func(t *testing.T, f cleanerFixture) {
		a, want := f.Node("a"), f.send("a1", &stream.Publish{HasProducer: true, Producer: 7})
		f.publish("a2 b1")
		f.wantAfter(3*time.Second, "a2 b1")
		for _, pattern := range []string{"0*.state", "compaction.state"} { // the first restart repairs the snapshot
			a.Stop()
			testkit.Must(t, vfs.WriteFileAtomic(a.Disk(), slices.Max(glob(a, "streams/*/*/s/*/0/"+pattern)), []byte("corrupt"), 0o600))
			a.Start()
			if got := f.send("a1", &stream.Publish{HasProducer: true, Producer: 7}); got != want {
				t.Fatalf("retry with a corrupt %s: got offset %d, want %d", pattern, got, want)
			}
		}
	})
}

func TestCleanerLetsTheNewestRecordSupersede(t *testing.T) {
	settings := eagerCompaction()
	settings.TombstoneLifetime = admin.Duration(time.Second)
	simulateCleaner(t, "Quorum", settings, func(t *testing.T, f cleanerFixture) {
		for _, step := range [][2]string{{"a1 b1 a2", "b1 a2"}, {"b", "a2 b"}, {"a", "a"}, {"c1", "c1"}} {
			f.publish(step[0])
			f.wantAfter(5*time.Second, step[1])
			if got := f.leader().Cleaning().Status().DirtyBytes; got != 0 {
				t.Errorf("publish %s: got %d pending bytes, want 0", step[0], got)
			}
		}
	})
}
