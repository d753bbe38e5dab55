package stream

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/wire"
)

func openBudgeted(t *testing.T, cfg Config) *Shard {
	t.Helper()
	s, err := Open(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close(context.Background(), EndShutdown) })
	return s
}

func publishSized(s *Shard, size int) error {
	done := make(chan Result, 1)
	s.Publish(&Publish{Records: wire.RecordsOf(make([]byte, size)), Done: func(r Result) { done <- r }})
	return (<-done).Err
}

func TestRingsShareBudgetEqually(t *testing.T) {
	const limit = 16 << 20
	budget := memory.New(limit, nil)
	quiet, busy := openBudgeted(t, Config{Memory: budget}), make([]*Shard, 4)
	for i := range busy {
		busy[i] = openBudgeted(t, Config{Memory: budget})
	}
	err := publishSized(quiet, 100<<10)
	for i := range 1000 {
		err = errors.Join(err, publishSized(busy[i%4], 60<<10))
		if u := budget.Usage(); err != nil || u.Total() > limit {
			t.Fatalf("usage %v, error %v", u, err)
		}
	}
	for _, s := range busy {
		if n := s.RingBytes(); n < 3<<20 || n > 5<<20 {
			t.Errorf("a busy ring has %d bytes, want about a quarter of the budget", n)
		}
	}
	if quiet.Oldest() != 0 {
		t.Error("a ring below its share lost a record")
	}
}

func TestTimeIndexCountsAgainstBudget(t *testing.T) {
	budget, now := memory.New(1<<30, nil), time.Now()
	s := openBudgeted(t, Config{Memory: budget, Now: func() time.Time { now = now.Add(time.Millisecond); return now }})
	for range 5000 {
		if err := publishSized(s, 1); err != nil {
			t.Fatal(err)
		}
	}
	if index := budget.Used(memory.Rings) - s.RingBytes(); index < 5000*16 {
		t.Errorf("%d bytes are charged for the index of 5000 batches", index)
	}
}

func TestRetainedRecordsAreRefusedNotEvicted(t *testing.T) {
	for name, cfg := range map[string]Config{"RejectNew": {MaxBytes: 1 << 30}, "Block": {Queue: Queue{OnFull: Block}}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg.Memory = memory.New(8<<20, nil)
				s, other := openBudgeted(t, cfg), openBudgeted(t, Config{Memory: cfg.Memory})
				sub, err := s.Subscribe(SubscribeOptions{ID: 1, Offsets: true})
				for i := 0; err == nil && i < 100; i++ {
					err = publishSized(s, 100<<10)
				}
				if e, ok := errors.AsType[*Error](err); !ok || e.Code != wire.CodeOverloaded || e.Reason != ReasonMemoryFull {
					t.Fatalf("got %v, want memory_full", err)
				}
				for range 100 {
					if err := publishSized(other, 100<<10); err != nil {
						t.Fatalf("another stream: %v", err)
					}
				}
				if s.Oldest() != 0 || s.Mark() < 10 {
					t.Errorf("the shard has offsets %d to %d", s.Oldest(), s.Mark())
				}
				if err := cfg.Memory.Admit(memory.State, 3<<20); (err == nil) != (name == "Block") {
					t.Errorf("only RejectNew shares the limit of stored data: %v", err)
				}
				sub.Close()
				time.Sleep(2 * backlogCheckInterval)
				if n := cfg.Memory.Used(memory.Retained) + cfg.Memory.Used(memory.Backlog); (n == 0) != (name == "Block") {
					t.Errorf("%d bytes are retained without a subscriber", n)
				}
			})
		})
	}
}

// Under any pressure, a subscriber receives each record or is told that it was dropped, and closing releases everything.
func TestEvictionUnderPressureIsReported(t *testing.T) {
	for seed := range uint64(20) {
		r, budget := rand.New(rand.NewPCG(seed, 0)), memory.New(1<<20, nil)
		subs := make([]*Subscription, 6)
		for i := range subs {
			o := SubscribeOptions{ID: 1, Offsets: true}
			if i%2 == 0 {
				o.Shape = EventShape{Offsets: true}
			}
			var err error
			if subs[i], err = openBudgeted(t, Config{Memory: budget}).Subscribe(o); err != nil {
				t.Fatal(err)
			}
		}
		step := func(sub *Subscription) bool {
			p, status := sub.Next(32<<10, 1<<20)
			if status == Ready {
				sub.Advance(p)
			}
			return status == Ready
		}
		pressure := budget.Account(memory.State, 0)
		for range 200 {
			switch sub := subs[r.IntN(len(subs))]; r.IntN(8) {
			case 0:
				pressure.Set(r.Int64N(3 << 19))
			case 1, 2, 3:
				step(sub)
			default:
				if err := publishSized(sub.Shard(), []int{10, 30 << 10, 300 << 10}[r.IntN(3)]); err != nil {
					t.Fatal(err)
				}
			}
		}
		pressure.Clear()
		dropped := uint64(0)
		for _, sub := range subs {
			for step(sub) {
			}
			i := sub.Info()
			if dropped += i.Dropped; i.Delivered+i.Dropped != i.Mark {
				t.Fatalf("seed %d: %+v", seed, i)
			}
			sub.Close()
			if err := sub.Shard().Close(t.Context(), EndDeleted); err != nil {
				t.Fatal(err)
			}
		}
		if u := budget.Usage(); u != (memory.Usage{}) || dropped == 0 {
			t.Fatalf("seed %d: %d records were dropped, and usage is %v after closing", seed, dropped, u)
		}
	}
}
