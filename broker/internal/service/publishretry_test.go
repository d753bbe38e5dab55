package service

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// unreliableShard deduplicates like a shard, but rejects batches, loses them and their acknowledgements, and responds
// in any order.
type unreliableShard struct {
	stream.Place

	mu   sync.Mutex
	rand *rand.Rand
	next map[uint64]uint64 // by producer
	log  []*stream.Publish
}

func (s *unreliableShard) Publish(p *stream.Publish) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var r stream.Result
	switch fault := s.rand.IntN(30); {
	case fault < 3:
		r.Err = Errorf([]wire.Code{wire.CodeOverloaded, wire.CodeInvalidRequest, wire.CodeUnacknowledged}[fault], "not stored")
	case p.Sequence > s.next[p.Producer]:
		r.Err = &stream.RefusedError{Reason: stream.SequenceGap}
	default:
		if p.Sequence == s.next[p.Producer] {
			s.next[p.Producer]++
			s.log = append(s.log, p)
		}
		if r.Offset = uint64(slices.Index(s.log, p)); fault < 8 {
			r.Err = Errorf(wire.CodeUnacknowledged, "stored")
		}
	}
	time.AfterFunc(time.Duration(s.rand.IntN(20))*time.Millisecond, func() { p.Done(r) })
}

func TestRetrierStoresBatchesOnceAndInOrder(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		for run := range uint64(100) {
			svc := &Service{Config: Config{IngressBytes: 1 << 20}}
			shard := &unreliableShard{rand: rand.New(rand.NewPCG(testkit.Seed(t), run)), next: map[uint64]uint64{}}
			r, batches, results := svc.NewRetrier(), make([]Publish, 60), make([]stream.Result, 60)
			var unfinished sync.WaitGroup
			for i := range batches {
				p := &batches[i]
				unfinished.Add(1)
				p.cost, p.Shard, p.Done = 1, new(uint32), func(r stream.Result) { results[i] = r; unfinished.Done() }
				r.Publish(p, stream.Name{}, shard, time.Now().Add(time.Duration(run)*10*time.Millisecond))
				time.Sleep(time.Duration(run%15) * time.Millisecond)
			}
			unfinished.Wait()
			r.Close()
			stored := 0
			for i, result := range results {
				switch at := slices.Index(shard.log, &batches[i].Publish); {
				case result.Err == nil && (at < 0 || result.Offset != uint64(at)), result.Err != nil && at >= 0 && !IsOutcomeUnknown(result.Err):
					t.Fatalf("run %d: batch %d got the result %+v, but its position in the log is %d", run, i, result, at)
				case at == stored:
					stored++
				case at >= 0:
					t.Fatalf("run %d: batch %d has offset %d, want %d", run, i, at, stored)
				}
			}
			if len(shard.log) != stored {
				t.Fatalf("run %d: the log has %d batches, want %d", run, len(shard.log), stored)
			}
			if got := svc.retriedBytes.Load(); got != 0 {
				t.Fatalf("run %d: %d bytes are still charged, want 0", run, got)
			}
		}
	})
}

type shardWithoutProducerMemory struct{ stream.Place }

func (shardWithoutProducerMemory) Publish(p *stream.Publish) {
	var r stream.Result
	if p.HasProducer {
		r.Err = stream.NoMemory(errors.New("no memory for another producer"))
	}
	p.Done(r)
}

func TestUnnumberedBatchNeedsNoProducerMemory(t *testing.T) {
	r := (&Service{Config: Config{IngressBytes: 1 << 20}}).NewRetrier()
	defer r.Close()
	var p Publish
	result := make(chan error, 1)
	p.Shard, p.Done = new(uint32), func(r stream.Result) { result <- r.Err }
	r.Publish(&p, stream.Name{}, shardWithoutProducerMemory{}, time.Now().Add(time.Hour))
	testkit.Must(t, <-result)
}

func TestBrokerLimitsItsOwnProducersInAShard(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var pool producerPool
		first := pool.acquire(shardName{})
		pool.release(shardName{}, first)
		for i := range maxLentProducers {
			p := pool.acquire(shardName{})
			if reused := p.id == first.id; reused != (i == 0) {
				t.Fatalf("acquisition %d reused the first producer: got %v, want %v", i, reused, i == 0)
			}
			p.used, p.failed = true, true
			pool.release(shardName{}, p)
		}
		if p := pool.acquire(shardName{}); p != nil {
			t.Fatalf("acquire at the limit returned %+v, want nil", p)
		}
		time.Sleep(retiredProducerTime)
		if pool.acquire(shardName{}) == nil {
			t.Fatal("acquire after the failed producers' expiry returned nil, want a producer")
		}
	})
}
