package stream

import (
	"sync/atomic"

	"felix.dev/felix/broker/wire"
)

// externalWriter is the writer of a shard whose records are ordered elsewhere: by a Raft group for a replica, or by a
// database or an upstream broker for a mirror.
type external struct {
	appender
	proposer Proposer
	paced    bool // see Mirrored.Paced

	firstReadable atomic.Uint64
	serving       atomic.Bool // new records are staged in the tail ring
	flight        struct{ entries, bytes atomic.Int64 }
	sealed        bool // used only by the goroutine that applies or feeds
}

// external returns the writer of a replica or mirror.
func (s *Shard) external() *external {
	switch w := s.writer.(type) {
	case *replicaShard:
		return &w.external
	case *mirrorShard:
		return &w.external
	}
	panic("stream: the shard is neither a replica nor a mirror")
}

// written excludes records beyond the committed mark, which a replica's log can contain while it replays entries.
func (e *external) written() uint64 { return e.shard.Mark() }

func (e *external) submit(p *Publish) {
	if p.Command.Appends {
		e.publish(p)
	} else {
		e.proposer.Propose(e.shard, p)
	}
}

// publish proposes p immediately, or queues it if a subscriber can block it or earlier publishes are queued.
func (e *external) publish(p *Publish) {
	q := &e.shard.queue
	q.mu.Lock()
	if err := q.closed; err != nil {
		q.mu.Unlock()
		p.Done(Result{Err: err})
		return
	}
	if !q.running && (e.paced || !e.shard.blockers.any()) {
		q.mu.Unlock()
		e.proposer.Propose(e.shard, p)
		return
	}
	p.since = e.shard.cfg.Now()
	q.waiting = append(q.waiting, p)
	q.bytes += p.Records.Size()
	start := !q.running
	q.running = true
	q.mu.Unlock()
	if start {
		e.shard.tasks.Go(e.drain)
	}
}

// drain proposes the queued publishes as blocking subscribers permit.
func (e *external) drain() {
	q := &e.shard.queue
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
			if err := e.shard.waitForRoom(p.since, 1); err != nil {
				p.Done(Result{Err: err})
				continue
			}
			e.proposer.Propose(e.shard, e.count(p))
		}
		c.release()
	}
}

// trackInFlight counts p toward the lag of blocking subscribers until it completes, because it is not in the ring yet.
func (e *external) count(p *Publish) *Publish {
	done, bytes := p.Done, int64(p.Records.Size()+wire.OffsetFrameOverhead)
	e.flight.entries.Add(1)
	e.flight.bytes.Add(bytes)
	p.Done = func(res Result) {
		e.flight.entries.Add(-1)
		e.flight.bytes.Add(-bytes)
		done(res)
	}
	return p
}

// pendingEnd cannot use the staging position, which belongs to the goroutine that applies or feeds.
func (e *external) pendingEnd() position {
	return e.shard.tail.position().plus(int(max(e.flight.entries.Load(), 0)), int(max(e.flight.bytes.Load(), 0)))
}
