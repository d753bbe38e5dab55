//go:build chaos

package process

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/history"
	"felix.dev/felix/internal/testkit/workload"
)

// The streams of every test. Their limits are small, so that segments roll and are trimmed constantly.
const (
	streamLog   = "log"   // durable, without retention
	streamKept  = "kept"  // durable, retains 1 MiB
	streamSoon  = "soon"  // durable with interval syncs, which loses nothing to SIGKILL
	streamKeyed = "keyed" // durable, two shards
	streamMem   = "mem"   // in memory: a kill loses its records but does not reuse offsets
)

var streams = []struct {
	name   string
	shards uint32
	change func(*admin.StreamSpec)
}{
	{streamLog, 1, func(*admin.StreamSpec) {}},
	{streamKept, 1, func(s *admin.StreamSpec) { s.Retention.MaxBytes = 1 << 20 }},
	{streamSoon, 1, func(s *admin.StreamSpec) {
		s.Fsync = admin.Fsync{Mode: "Interval", Every: admin.Duration(50 * time.Millisecond)}
	}},
	{streamKeyed, 2, func(s *admin.StreamSpec) { s.Shards = 2 }},
	{streamMem, 1, func(s *admin.StreamSpec) { s.Durability = "Memory" }},
}

// load runs publishers and subscribers through any faults in a standalone broker.
type load struct {
	t       *testing.T
	p       *process
	ledgers map[history.Shard]*ledger

	ctx        context.Context // canceled on a violation or at the end of the test
	fail       context.CancelCauseFunc
	quit       chan struct{} // closed to stop the publishers
	publishing sync.WaitGroup
	reading    sync.WaitGroup
	sources    atomic.Uint32
	// life counts the broker's starts, and draining is the last one in which the broker announced a shutdown.
	// Publishers then wait for the next start. A late announcement from an earlier start has no effect.
	life, draining atomic.Int64
	followers      []*subscriber

	mu sync.Mutex
	// complete has the record count of each source whose records were all acknowledged. It is guarded by mu.
	complete map[history.Shard]map[uint32]uint64
}

// startLoad creates the streams and starts the publishers and subscribers.
func startLoad(p *process, rng *rand.Rand) *load {
	p.t.Helper()
	l := &load{t: p.t, p: p, ledgers: map[history.Shard]*ledger{}, quit: make(chan struct{}), complete: map[history.Shard]map[uint32]uint64{}}
	ctx, cancel := context.WithCancelCause(p.t.Context())
	l.ctx, l.fail = ctx, cancel
	l.life.Store(1)
	for _, s := range streams {
		p.c.Create(s.name, "", s.change)
		for i := range s.shards {
			at := history.Shard{Stream: s.name, Number: i}
			l.ledgers[at] = newLedger(at)
			l.complete[at] = map[uint32]uint64{}
		}
	}
	l.follow(rng)
	for _, kind := range []struct {
		stream string
		how    client.PublisherConfig
		burst  int
		keys   bool
	}{
		{stream: streamLog, burst: 1},
		{stream: streamLog, burst: 1},
		{stream: streamLog, how: client.PublisherConfig{Linger: time.Millisecond}, burst: 48},
		{stream: streamLog, how: client.PublisherConfig{Unacked: true}, burst: 16},
		{stream: streamLog, how: client.PublisherConfig{Idempotent: true, MaxBatchRecords: 8}, burst: 32},
		{stream: streamKept, how: client.PublisherConfig{MaxBatchRecords: 5}, burst: 32},
		{stream: streamKept, how: client.PublisherConfig{Idempotent: true}, burst: 32},
		{stream: streamSoon, burst: 32},
		{stream: streamSoon, how: client.PublisherConfig{Idempotent: true}, burst: 16},
		{stream: streamKeyed, how: client.PublisherConfig{Idempotent: true, MaxBatchRecords: 4}, burst: 32, keys: true},
		{stream: streamMem, burst: 16},
		{stream: streamMem, how: client.PublisherConfig{Linger: time.Millisecond}, burst: 32},
	} {
		l.publish(kind.stream, kind.how, kind.burst, kind.keys, rand.New(rand.NewPCG(rng.Uint64(), 0)))
	}
	return l
}

// sent is a publish in flight.
type sent struct {
	id      history.ID
	ledger  *ledger
	life    int64 // the value of load.life when it was sent
	pending *client.Pending
}

// publish runs one publisher, which sends in bursts.
func (l *load) publish(name string, how client.PublisherConfig, burst int, keys bool, rng *rand.Rand) {
	l.t.Helper()
	c := l.p.dial()
	pub, err := c.NewPublisher(workload.Stream(name), how)
	if err != nil {
		l.t.Fatal(err)
	}
	sources := [2]uint32{l.sources.Add(1), l.sources.Add(1)} // one per shard, because order is per shard
	l.publishing.Go(func() {
		var numbers [2]uint64
		pace := time.NewTicker(10 * time.Millisecond)
		defer pace.Stop()
		for {
			select {
			case <-l.quit:
				l.finish(name, sources, numbers, how)
				return
			case <-l.ctx.Done():
				return
			case <-pace.C:
			}
			life := l.life.Load()
			if l.draining.Load() == life { // the broker has announced its shutdown
				continue
			}
			var under []sent
			for range burst {
				var m client.Message
				shard := uint32(0)
				if keys {
					m.Keyed, m.Key = true, fmt.Append(nil, rng.IntN(100))
					shard = wire.ShardOf(m.Key, true, 2, wire.RoutingModulo)
				}
				numbers[shard]++
				s := sent{id: history.ID{Source: sources[shard], Number: numbers[shard]}, ledger: l.ledgers[history.Shard{Stream: name, Number: shard}], life: life}
				m.Payload = s.id.Payload(history.Head + rng.IntN(600))
				if s.pending, err = pub.Publish(l.ctx, m); err != nil {
					if !l.recordOutcome(s, client.Receipt{}, err, how) {
						return
					}
					continue
				}
				under = append(under, s)
			}
			for _, s := range under {
				r, err := s.pending.Wait(l.ctx)
				if how.Unacked {
					continue // the result shows only whether the record was sent
				}
				if !l.recordOutcome(s, r, err, how) {
					return
				}
			}
		}
	})
}

// recordOutcome records the result of a publish. It returns false when the load has ended.
func (l *load) recordOutcome(s sent, r client.Receipt, err error, how client.PublisherConfig) bool {
	switch {
	case l.ctx.Err() != nil:
		return false
	case err == nil && !r.HasOffset:
		err = fmt.Errorf("%s: %s was acknowledged without an offset", s.ledger.Shard, s.id)
	case err == nil:
		err = s.ledger.ack(s.id, r.Offset)
	case how.Idempotent:
		// An idempotent publisher retries for longer than any outage in these tests.
		err = fmt.Errorf("%s: %s of an idempotent publisher: %w", s.ledger.Shard, s.id, err)
	case errors.Is(err, client.ErrOutcomeUnknown):
		err = s.ledger.settle(s.id, history.Unknown)
	case errors.Is(err, client.ErrRetryable):
		if e, ok := errors.AsType[*client.Error](err); ok && e.Code == wire.CodeDraining {
			l.draining.Store(s.life)
		}
		err = s.ledger.settle(s.id, history.Refused)
	}
	if err != nil {
		l.fail(err)
		return false
	}
	return true
}

// finish records the totals of a publisher whose records were all acknowledged.
func (l *load) finish(name string, sources [2]uint32, numbers [2]uint64, how client.PublisherConfig) {
	if !how.Idempotent {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for shard, n := range numbers {
		if n > 0 {
			l.complete[history.Shard{Stream: name, Number: uint32(shard)}][sources[shard]] = n
		}
	}
}

// check fails the test if a client has found a violation.
func (l *load) check() {
	l.t.Helper()
	if l.ctx.Err() != nil {
		l.t.Fatal(context.Cause(l.ctx))
	}
}

// quiesce stops the publishers, waits for the subscribers to catch up and checks the ledgers. The broker must be
// running.
func (l *load) quiesce() {
	l.t.Helper()
	close(l.quit)
	l.p.c.Wait("the publishers have their last answers", &l.publishing)
	l.check()
	for _, s := range streams {
		for i, shard := range l.p.shards(s.name) {
			at := history.Shard{Stream: s.name, Number: uint32(i)}
			if end := l.ledgers[at].ackedEnd(); end > shard.NextOffset {
				l.t.Errorf("%s ends at %d, %d was acknowledged", at, shard.NextOffset, end-1)
			}
			for _, f := range l.followers {
				if f.at == at {
					f.target.Store(shard.NextOffset)
				}
			}
		}
	}
	testkit.Eventually(l.t, "the readers have read to the end", func() bool {
		for _, f := range l.followers {
			if f.next.Load() < f.target.Load() {
				return l.ctx.Err() != nil
			}
		}
		return true
	}, l.behind)
	l.check()
	for _, s := range streams {
		for i, shard := range l.p.shards(s.name) {
			at := history.Shard{Stream: s.name, Number: uint32(i)}
			l.readBack(at, shard.OldestOffset, shard.NextOffset)
			complete := l.complete[at]
			if s.name == streamKept { // subscribers may have missed records that retention removed
				complete = nil
			}
			if err := l.ledgers[at].inOrder(complete); err != nil {
				l.t.Error(err)
			}
			stored, acked, unknowns, refusals := l.ledgers[at].tally()
			l.t.Logf("%-8s %d records seen; acknowledged %d, unknown %d, refused %d", at, stored, acked, unknowns, refusals)
			if acked == 0 {
				l.t.Errorf("%s: nothing was acknowledged: the test shows nothing", at)
			}
		}
	}
	l.fail(nil)
	l.p.c.Wait("the readers have ended", &l.reading)
}

// behind lists the subscribers that have not reached their target.
func (l *load) behind() string {
	var names []string
	for _, f := range l.followers {
		if next, target := f.next.Load(), f.target.Load(); next < target {
			names = append(names, fmt.Sprintf("%s (slow %v) is at %d of %d", f.at, f.slow, next, target))
		}
	}
	return "readers behind: " + strings.Join(names, ", ")
}
