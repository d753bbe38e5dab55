package stream

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

// volatileStateLog accepts state changes without storing them.
type volatileStateLog struct{ Log }

func (volatileStateLog) TakeState() *shardstate.State { return nil }

func (l volatileStateLog) CommitState(_ *shardstate.State, _ []shardstate.Change, records []seglog.Record, _ uint64) error {
	return l.Append(records)
}

func closeWithLog(t *testing.T, s *Shard) {
	t.Cleanup(func() {
		closeShard(t, s, EndShutdown)
		testkit.Must(t, s.CloseLog())
	})
}

func openStateful(t *testing.T, cfg Config) *Shard {
	t.Helper()
	s, err := Open(cfg, func(h Hooks) (Log, error) {
		l, _, err := seglog.Open(seglog.Config{FS: faultfs.New(1), Dir: "/log", SegmentBytes: 64 << 10, Committed: h.Committed})
		return volatileStateLog{Segments(l)}, err
	})
	testkit.Must(t, err)
	closeWithLog(t, s)
	return s
}

func TestDemotionReturnsEndOfAcknowledgedWrites(t *testing.T) {
	s := openStateful(t, Config{})
	var stored atomic.Uint64
	for epoch := uint64(1); epoch < 20; epoch += 2 {
		var writers sync.WaitGroup
		for i := range 4 {
			writers.Go(func() {
				for range 20 {
					var err error
					if i%2 == 0 {
						err = (<-publish(s, "x")).Err
					} else {
						_, err = s.Commit(t.Context(), Commit{Event: []byte("x")})
					}
					if err == nil {
						stored.Add(1)
					} else if !errors.Is(err, ErrStandby) {
						t.Errorf("write: got %v, want success or %v", err, ErrStandby)
					}
				}
			})
		}
		mustPublish(t, s, "x")
		end, err := s.SetRole(t.Context(), Role{Standby: true, Epoch: epoch})
		writers.Wait()
		if want := stored.Add(1); err != nil || end != want || s.Written() != want {
			t.Fatalf("demote: got end %d, %d records and %v, want %d", end, s.Written(), err, want)
		}
		_, err = s.SetRole(t.Context(), Role{Epoch: epoch + 1})
		testkit.Must(t, err)
	}
}

// randomImport returns records of all kinds from the given offset on, and the offsets of their events.
func randomImport(rng *rand.Rand, next uint64) (in Import, events []uint64) {
	for range 1 + rng.IntN(8) {
		r := seglog.Record{Kind: seglog.KindEvents, Base: next, Count: 1, TimeMicros: 1}
		r.Frame = wire.AppendOffsetFrame(nil, next, keyedBatch(string(make([]byte, 600)), "k"))
		switch rng.IntN(16) {
		case 0:
			r = seglog.CompactedRecord(next, 3, 1)
		case 1, 2:
			r.Kind, r.Frame = seglog.KindGenerationStart, nil
		case 3:
			r = r.Compress()
		}
		if r.Kind == seglog.KindEvents {
			events = append(events, next)
		}
		in.Records, next = append(in.Records, r), r.Next()
	}
	in.Epoch = 1
	return in, events
}

func TestImportsReachSubscribersBeyondTheirLagLimit(t *testing.T) {
	for seed := range uint64(12) {
		rng, role := rand.New(rand.NewPCG(seed, 0)), Role{Standby: true, Epoch: 1}
		cfg := Config{Queue: Queue{Entries: 2, OnFull: OnFull(seed % 3)}}
		s, options := openStateful(t, cfg), SubscribeOptions{Start: at(0), Offsets: true, Skips: true}
		_, err := s.SetRole(t.Context(), role)
		testkit.Must(t, err)
		store := func(in Import) error {
			_, err := s.Import(t.Context(), in)
			return err
		}
		if seed%2 == 1 {
			l, _, err := seglog.Open(seglog.Config{FS: faultfs.New(1), Dir: "/log", SegmentBytes: 64 << 10, Fsync: seglog.FsyncManual})
			testkit.Must(t, err)
			s, err = OpenReplica(cfg, Replicated{Proposer: new(sink), Log: Segments(l), State: ReplicaState{Tables: s.Tables()}})
			testkit.Must(t, err)
			closeWithLog(t, s)
			if options.Following = s.Follow(); options.Following == nil {
				s.Lead()
			}
			store = func(in Import) error {
				r, err := s.ApplyImport(in)
				return errors.Join(err, r.Err)
			}
		}
		var want []uint64
		var subs []*keyClient
		for step := range 30 {
			if step%4 == 1 && len(subs) < 4 {
				o := options
				if o.ID = uint64(step); len(subs)%2 == 1 {
					o.Keys = filterOf("k")
				}
				subs = append(subs, &keyClient{Subscription: subscribe(t, s, o)})
			}
			in, events := randomImport(rng, s.Mark())
			testkit.Must(t, store(in))
			want = append(want, events...)
			for i, sub := range subs {
				if step < 29 && rng.IntN(2) == 0 {
					continue
				}
				if sub.drain(t); !slices.Equal(sub.offsets, want) {
					t.Fatalf("seed %d: subscriber %d after import %d: got %v, want %v", seed, i, step, sub.offsets, want)
				}
			}
		}
	}
}

func TestPurgesOfTheSourceConcernOnlySubscribersWithOtherValues(t *testing.T) {
	for name, tc := range map[string]struct {
		horizon wire.Horizon
		oldest  uint64
		wantErr bool
	}{
		"a new subscriber":                          {},
		"a subscriber from the source":              {horizon: wire.HorizonAt(0), wantErr: true},
		"a subscriber of records that were removed": {oldest: 2, wantErr: true},
	} {
		s := openStateful(t, Config{})
		mustPublish(t, s, "a")
		mustPublish(t, s, "b")
		sub := subscribe(t, s, SubscribeOptions{Start: wire.Start{Kind: wire.StartOffset, Offset: 1, Horizon: tc.horizon}})
		_, err := s.Execute(t.Context(), shardstate.Followed{Oldest: tc.oldest, Trimmed: tc.oldest, CopyPurged: 9}.Command(nil))
		testkit.Must(t, err)
		if err := sub.checkHorizon(); (err != nil) != tc.wantErr {
			t.Errorf("check %s: got %v, want an error: %t", name, err, tc.wantErr)
		}
	}
}

func TestStandbyLagsBehindATailThatItHasNotCopied(t *testing.T) {
	s := openStateful(t, Config{})
	mustPublish(t, s, "x")
	_, err := s.SetRole(t.Context(), Role{Standby: true, Epoch: 1})
	testkit.Must(t, err)
	sub, err := s.Subscribe(SubscribeOptions{Start: at(0), Offsets: true})
	testkit.Must(t, err)
	defer sub.Close()
	for tail, want := range map[uint64]bool{1: false, 2: true} {
		if got := sub.LagsBehind(tail); got != want {
			t.Errorf("LagsBehind(%d) with one record: got %t, want %t", tail, got, want)
		}
	}
}
