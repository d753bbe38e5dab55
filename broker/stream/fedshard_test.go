package stream

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// openFedShard opens a fed shard of a log that the test fills.
func openFedShard(t *testing.T, cfg Config, l *fakeLog, p Proposer) *Shard {
	t.Helper()
	cfg.Name = Name{"t1", "default", "s"}
	if p == nil {
		p = &sink{}
	}
	s, err := OpenMirror(cfg, Mirrored{Proposer: p, History: l, Next: l.Next()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeShard(t, s, EndShutdown) })
	return s
}

// writeSource appends records to a fed shard's source, optionally after a control record, and returns the arguments for
// Feed.
func writeSource(t *testing.T, l *fakeLog, hidden bool, payloads ...string) (base uint64, fed []wire.Records) {
	t.Helper()
	whole := openReplica(t, Config{}, l, ReplicaState{First: l.Next(), Next: l.Next(), Oldest: l.Next(), Term: 1}, nil)
	if hidden {
		apply(t, whole, 2, batch(payloads...)) // a new term starts with a control record
	} else {
		apply(t, whole, 1, batch(payloads...))
	}
	return l.Next() - uint64(len(payloads)), []wire.Records{records(payloads...)}
}

// A subscriber receives every record once and in order from any start, while the shard is fed, jumps and evicts.
func TestFedShardLosesAndRepeatsNothing(t *testing.T) {
	seed := testkit.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	for range 20 {
		log := newReplicaLog(uint64(rng.IntN(50)))
		want := map[uint64]string{}
		add := func(n int) (base uint64, fed []wire.Records) {
			payloads := make([]string, n)
			for i := range payloads {
				payloads[i] = fmt.Sprintf("%d.%d", len(want), i)
			}
			base, fed = writeSource(t, log, rng.IntN(2) == 0, payloads...)
			for i, p := range payloads {
				want[base+uint64(i)] = p
			}
			return base, fed
		}
		for range rng.IntN(5) {
			add(1 + rng.IntN(4))
		}
		first := log.Oldest()
		s := openFedShard(t, Config{TailBytes: 1 + int64(rng.IntN(40<<10))}, log, nil)
		sub, err := s.Subscribe(SubscribeOptions{ID: 1, Start: wire.Start{Kind: wire.StartEarliest}, Offsets: true, Skips: true})
		if err != nil {
			t.Fatal(err)
		}
		var got []event
		read := func() {
			more, st := drain(t, sub)
			if st != Idle {
				t.Fatalf("reading ended with %v %+v", st, sub.End())
			}
			got = append(got, more...)
		}
		for range 60 {
			base, fed := add(1 + rng.IntN(6))
			if rng.IntN(5) == 0 { // the fed shard was disconnected and missed records
				err = s.Jump(log.Next())
			} else {
				err = s.Feed(base, 1, fed)
			}
			if err != nil {
				t.Fatal(err)
			}
			if rng.IntN(3) == 0 {
				read()
			}
		}
		read()
		sub.Close()
		at := first
		for _, e := range got {
			at += e.Skipped
			if e.Offset != at || want[e.Offset] != e.Payload {
				t.Fatalf("got %+v where %d (%q) is next", e, at, want[at])
			}
			at++
		}
		if len(got) != len(want) || at != s.Mark() {
			t.Fatalf("got %d records up to %d, want %d up to %d", len(got), at, len(want), s.Mark())
		}
	}
}

// Records that were fed are served from the ring without a history read.
func TestFedShardServesLiveReadersFromItsRing(t *testing.T) {
	log := newReplicaLog(7)
	s := openFedShard(t, Config{}, log, nil)
	sub, err := s.Subscribe(SubscribeOptions{ID: 1, Start: wire.Start{Kind: wire.StartLatest}, Offsets: true})
	if err != nil {
		t.Fatal(err)
	}
	defer sub.Close()
	if err := s.Feed(7, 1, []wire.Records{records("a", "b"), records("c")}); err != nil {
		t.Fatal(err)
	}
	got, _ := drain(t, sub) // the log is empty, so a history read would fail
	if diff := cmp.Diff([]event{{Offset: 7, Payload: "a"}, {Offset: 8, Payload: "b"}, {Offset: 9, Payload: "c"}}, got); diff != "" {
		t.Error(diff)
	}
}

// A subscription may start at the source's committed mark, ahead of the fed shard. Until the fed shard reaches it, neither
// Next nor Direct returns records, and it has no lag.
func TestFedShardReadersWaitForTheMark(t *testing.T) {
	for _, onFull := range []OnFull{DropNew, Block} {
		s := openFedShard(t, Config{Queue: Queue{Entries: 2, OnFull: onFull}}, newReplicaLog(0), nil)
		sub, err := s.Subscribe(SubscribeOptions{ID: 1, Start: wire.StartAt(9), Live: 9, Offsets: true, Lagged: true})
		if err != nil {
			t.Fatal(err)
		}
		for i := range uint64(12) {
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			if err := s.AwaitRoom(ctx); err != nil {
				t.Fatalf("%v: the feed waits before %d for a reader who has had nothing: %v", onFull, i, err)
			}
			if err := s.Feed(i, 1, []wire.Records{records(fmt.Sprint(i))}); err != nil {
				t.Fatal(err)
			}
			if p, ok := sub.Direct(1200); ok {
				if i < 9 {
					t.Fatalf("%v: at mark %d the reader from 9 on got %d bytes", onFull, i+1, len(p.Bytes))
				}
				sub.Advance(p)
			}
		}
		if got := sub.Info(); got.Next != 12 || got.Delivered != 3 {
			t.Errorf("%v: %d records up to %d were delivered", onFull, got.Delivered, got.Next)
		}
		sub.Close()
	}
}

// Feed and Jump reject offsets below the committed mark.
func TestFedShardNeverGoesBack(t *testing.T) {
	s := openFedShard(t, Config{}, newReplicaLog(5), nil)
	if err := s.Feed(5, 1, []wire.Records{records("a")}); err != nil {
		t.Fatal(err)
	}
	if err := s.Feed(5, 1, []wire.Records{records("a")}); !errors.Is(err, ErrFedAlready) {
		t.Errorf("fed twice: %v", err)
	}
	if err := s.Jump(5); !errors.Is(err, ErrFedAlready) {
		t.Errorf("jumped back: %v", err)
	}
	if got := s.Mark(); got != 6 {
		t.Errorf("mark is %d, want 6", got)
	}
}

// A fed shard passes publishes to its proposer and does not store them.
func TestFedShardPublishesThroughItsProposer(t *testing.T) {
	to := &sink{}
	s := openFedShard(t, Config{}, newReplicaLog(0), to)
	s.Publish(&Publish{Records: records("a"), Done: func(Result) {}})
	if len(to.got) != 1 || s.Mark() != 0 {
		t.Errorf("%d publishes proposed, mark %d; want 1 and 0", len(to.got), s.Mark())
	}
	for _, p := range to.got {
		p.Done(Result{})
	}
}
