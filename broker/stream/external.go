package stream

import (
	"sync/atomic"

	"felix.dev/felix/broker/wire"
)

// external is the state of a shard whose records are ordered elsewhere: by a Raft group for a
// replica, or by a database or an upstream broker for a mirror.
type external struct {
	proposer Proposer
	paced    bool // publishers wait for subscribers at the source

	oldest  atomic.Uint64
	serving atomic.Bool // records go into the tail ring
	flight  struct{ entries, bytes atomic.Int64 }
	sealed  bool // used only by the goroutine that applies or feeds
}

// hand gives a publish to the proposer: at once, or behind others that wait for a
// reader's room.
func (s *Shard) hand(p *Publish) {
	q := &s.queue
	q.mu.Lock()
	if err := q.closed; err != nil {
		q.mu.Unlock()
		p.Done(Result{Err: err})
		return
	}
	if !q.running && (s.ext.paced || !s.blockers.any()) {
		q.mu.Unlock()
		s.ext.proposer.Propose(s, p)
		return
	}
	p.since = s.cfg.Now()
	q.waiting = append(q.waiting, p)
	q.bytes += p.Records.Size()
	start := !q.running
	q.running = true
	q.mu.Unlock()
	if start {
		s.tasks.Go(s.handWaiting)
	}
}

// handWaiting proposes what waits, as readers under Block leave room for it.
func (s *Shard) handWaiting() {
	q := &s.queue
	for {
		q.mu.Lock()
		if len(q.waiting) == 0 {
			q.running = false
			q.idle.Broadcast()
			q.mu.Unlock()
			return
		}
		c := q.take()
		q.mu.Unlock()
		for _, p := range c.publishes {
			if err := s.waitForRoom(p.since, 1); err != nil {
				p.Done(Result{Err: err})
				continue
			}
			s.ext.proposer.Propose(s, s.ext.count(p))
		}
		c.release()
	}
}

// count has a publish count as lag of blocking readers until it is answered: nobody
// sees it in the ring before.
func (r *external) count(p *Publish) *Publish {
	done, bytes := p.Done, int64(p.Records.Size()+wire.OffsetFrameOverhead)
	r.flight.entries.Add(1)
	r.flight.bytes.Add(bytes)
	p.Done = func(res Result) {
		r.flight.entries.Add(-1)
		r.flight.bytes.Add(-bytes)
		done(res)
	}
	return p
}

// proposed is where the ring ends once what is under way is in it.
func (r *external) proposed(at position) position {
	return at.plus(int(max(r.flight.entries.Load(), 0)), int(max(r.flight.bytes.Load(), 0)))
}
