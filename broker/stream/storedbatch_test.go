package stream

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/internal/base/batchzip"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func compressiblePayload(n uint64) string { return fmt.Sprint(n, strings.Repeat("x", 1000)) }

// forwarded returns a publish of record n as another broker would send it.
func forwarded(n uint64, compressed bool) Publish {
	r := records(compressiblePayload(n))
	if compressed {
		return Publish{Records: wire.Records{Count: 1}, Compressed: batchzip.Compress(r)}
	}
	return Publish{Records: r}
}

// forEachStoredShard runs a test on a Durable shard and on a leading replica.
func forEachStoredShard(t *testing.T, test func(*testing.T, *Shard)) {
	t.Helper()
	cfg := Config{Name: Name{"t1", "default", "s"}}
	open := func(h Hooks) (Log, error) {
		l, _, err := seglog.Open(seglog.Config{FS: faultfs.New(1), Dir: "/log", Committed: h.Committed})
		return Segments(l), err
	}
	t.Run("durable", func(t *testing.T) {
		s, err := Open(cfg, open)
		testkit.Must(t, err)
		defer closeShard(t, s, EndShutdown)
		test(t, s)
	})
	t.Run("replica", func(t *testing.T) {
		l, err := open(Hooks{})
		testkit.Must(t, err)
		s, err := OpenReplica(cfg, Replicated{Log: l, Proposer: proposerFunc(func(s *Shard, p *Publish) {
			p.Done(apply(t, s, 1, Batch{Records: p.Records, Compressed: p.Compressed, HasProducer: p.HasProducer, Sequence: p.Sequence})[0])
		})})
		testkit.Must(t, err)
		defer closeShard(t, s, EndShutdown)
		s.Lead()
		test(t, s)
	})
}

func TestCompressedBatchesEnterTheRingOnlyForReaders(t *testing.T) {
	forEachStoredShard(t, func(t *testing.T, s *Shard) {
		step := func(when string, want bool) {
			t.Helper()
			n := s.Mark()
			testkit.Must(t, (<-send(s, forwarded(n, true))).Err)
			bounds, err := s.Bounds(t.Context())
			testkit.Must(t, err)
			if _, _, _, got := s.tail.seek(n); got != want || bounds.End != n+1 || s.Info().Keyless != n+1 {
				t.Errorf("publish %s: in ring %t, end %d, keyless %d, want %t, %d, %[6]d", when, got, bounds.End, s.Info().Keyless, want, n+1)
			}
		}
		step("without readers", false)
		sub := subscribe(t, s, offered(1))
		step("with a subscription", true)
		sub.Close()
		step("after the subscription", false)
		_, _, err := s.Read(t.Context(), ReadOptions{})
		testkit.Must(t, err)
		step("after a read", true)
		if got := s.AppendedBytes(); got < 4000 {
			t.Errorf("AppendedBytes: got %d, want at least 4000", got)
		}
		if stored, expanded := s.Info().LogBytes, s.ExpandedBytes(); stored > 1000 || expanded < 4000 {
			t.Errorf("got %d stored and %d expanded bytes, want at most 1000 and at least 4000", stored, expanded)
		}
	})
}

func TestBulkWritesEnterAReplicasRingOnlyForReaders(t *testing.T) {
	forEachStoredShard(t, func(t *testing.T, s *Shard) {
		_, isReplica := s.store.(*replicaShard)
		step := func(when string, size int, want bool) {
			t.Helper()
			n, payload := s.Mark(), strings.Repeat("x", size)
			testkit.Must(t, (<-send(s, Publish{Records: records(payload)})).Err)
			want = want || !isReplica
			if _, _, _, got := s.tail.seek(n); got != want || (s.BatchLog(n) == nil) != want {
				t.Errorf("publish %s: got in ring %t and BatchLog %p, want in ring %t", when, got, s.BatchLog(n), want)
			}
			got, _, err := s.Read(t.Context(), ReadOptions{From: n, Batches: new(PageBatches)})
			if err != nil || len(got) != 1 || string(got[0].Payload) != payload {
				t.Errorf("read %s: got %d records and %v, want the published record", when, len(got), err)
			}
		}
		step("of a small batch", 100, true)
		step("with a reader of whole batches", bulkGroupBytes, false)
		step("of a small batch after a bypass", 100, true)
		sub := subscribe(t, s, offered(s.Mark()))
		step("with a subscription", bulkGroupBytes, true)
		sub.Close()
		step("after the subscription", bulkGroupBytes, false)
		_, _, err := s.Read(t.Context(), ReadOptions{})
		testkit.Must(t, err)
		step("after a read", bulkGroupBytes, true)
	})
}

func TestRetryMayUseEitherForm(t *testing.T) {
	forEachStoredShard(t, func(t *testing.T, s *Shard) {
		for sequence, compressed := range []bool{true, false} {
			n := uint64(sequence)
			for i, p := range []Publish{forwarded(n, compressed), forwarded(n, !compressed), forwarded(9, true)} {
				p.HasProducer, p.Sequence = true, n
				if r := <-send(s, p); (r.Err != nil) != (i == 2) || r.Err == nil && r.Offset != n {
					t.Errorf("sequence %d, attempt %d: got %+v, want offset %[1]d, or an error for the other payload", n, i, r)
				}
			}
		}
	})
}

func TestSubscriptionsThatRaceWithRingBypassMissNothing(t *testing.T) {
	forEachStoredShard(t, func(t *testing.T, s *Shard) {
		const total = 300
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var wg sync.WaitGroup
		defer wg.Wait()
		rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))
		wg.Go(func() {
			for n := range uint64(total) {
				if done := send(s, forwarded(n, rng.IntN(4) > 0)); rng.IntN(2) == 0 {
					<-done
				}
			}
		})
		wake := make(waker, 1)
		s.Watch(wake)
		defer s.Unwatch(wake)
		for next := uint64(0); ; {
			for _, e := range history(t, s, at(next)) {
				if e.Offset != next || e.Payload != compressiblePayload(next) {
					t.Fatalf("got offset %d with %.8q, want record %d", e.Offset, e.Payload, next)
				}
				next++
			}
			if next == total {
				return
			}
			select {
			case <-wake:
			case <-ctx.Done():
				t.Fatalf("got %d records, want %d", next, total)
			}
		}
	})
}

// Protocols pool their publishes together with the Done callback.
func TestReusedPublishLeavesNothingInFlight(t *testing.T) {
	var e externalWriter
	p := &Publish{Records: records("a"), Done: func(Result) {}}
	for range 3 {
		e.trackInFlight(p).Done(Result{})
	}
	if got := e.inFlight.entries.Load(); got != 0 {
		t.Errorf("after three publishes: got %d in flight, want 0", got)
	}
}
