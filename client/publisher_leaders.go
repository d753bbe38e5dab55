package client

import (
	"errors"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/dialer"
)

// A publisher starts at any broker, which forwards the batches. The publisher looks up the shards' leaders and connects
// to them in the background, so an unreachable leader never delays a publish.

// leaderCache caches the leaders of a publisher's stream. Publisher.mu guards it.
type leaderCache struct {
	// addrs contains the address of each shard's leader, or "" if the publisher cannot or need not connect to it.
	addrs []string
	// interval is the minimum time between lookups. It doubles, up to maxProbeInterval, while the leaders are
	// unchanged.
	interval time.Duration
	last     time.Time
	running  bool
}

func (l *leaderCache) addrOf(shard uint32) string {
	if int(shard) < len(l.addrs) {
		return l.addrs[shard]
	}
	return ""
}

var errSwitchToLeader = errors.New("switching to the shard's leader")

// checkLeaders starts a background lookup of the leaders if one is due. It is called after a batch may have been
// forwarded. The caller holds mu.
func (p *Publisher) checkLeaders() {
	l := &p.leaders
	if l.running || p.closed || time.Since(l.last) < l.interval {
		return
	}
	l.running = true
	keyed := p.routing != nil
	p.client.goBackground(func() {
		addrs, err := p.reachableLeaders(keyed)
		p.mu.Lock()
		defer p.mu.Unlock()
		l.running, l.last, l.interval = false, time.Now(), min(max(2*l.interval, minProbeInterval), maxProbeInterval)
		if err == nil { // If the lookup failed, the queues stay with their current brokers, which keep forwarding.
			p.useLeaders(addrs)
		}
	})
}

func (p *Publisher) reachableLeaders(keyed bool) ([]string, error) {
	owners, err := p.client.ShardOwners(p.lifetime, p.stream)
	if err != nil {
		return nil, err
	}
	addrs, led := make([]string, len(owners)), map[string][]int{}
	for i, o := range owners {
		if int(o.Shard) == i && (keyed || i == 0) && dialer.ValidateAddr(o.Addr) == nil {
			led[o.Addr] = append(led[o.Addr], i)
		}
	}
	var dials sync.WaitGroup
	for addr, shards := range led {
		dials.Go(func() {
			if cn, err := p.client.pool.Get(p.lifetime, addr, false); err == nil && cn.allowsDirectPublish() {
				for _, shard := range shards {
					addrs[shard] = addr
				}
			}
		})
	}
	dials.Wait()
	return addrs, nil
}

// useLeaders directs each publish queue to its leader. The caller holds mu.
func (p *Publisher) useLeaders(addrs []string) {
	if !slices.Equal(addrs, p.leaders.addrs) {
		p.leaders.addrs, p.leaders.interval = addrs, minProbeInterval
	}
	for _, q := range p.queues {
		if p.cfg.usesSequences() {
			q.moveTo(p.leaders.addrOf(q.shard))
		} else if slices.Contains(addrs, q.leader) {
			q.moveTo(q.leader) // return to the leader if the queue has failed over to another broker
		}
	}
}

// moveTo switches the queue to leader once all batches in flight are acknowledged, which preserves their order without
// a resend. If leader is empty, the queue keeps its broker. The caller holds q.p.mu.
func (q *publishQueue) moveTo(leader string) {
	q.leader = leader
	switch {
	case leader == "":
	case q.stream == nil:
		q.addr = leader
	case q.stream.addr != leader && q.leaveReason == nil:
		q.leaveReason = errSwitchToLeader
		q.wakeWriter()
	}
}

// A publisher that uses sequence numbers has a publish queue per shard, because the numbers are per shard. Other
// publishers have a queue per leader, so a shard moves to another queue when its leader changes. The functions below
// require Publisher.mu.

// shardSpan is a run of one shard's consecutive batches in one publish queue. To preserve order, its batches are sent
// only after the shard's earlier spans have completed. A batch waits only for older batches, so queues cannot deadlock.
type shardSpan struct {
	queue      *publishQueue
	prev, next *shardSpan
	unfinished int
}

func (p *Publisher) enqueue(m *Message, attributes *wire.Attributes) *Pending {
	shard := uint32(0)
	if m.keyed() {
		shard = p.routing.shard(m)
	}
	s := p.spanFor(shard)
	pending, due := s.queue.add(m, attributes)
	if b := pending.batch; b.span == nil {
		b.span = s
		s.unfinished++
	}
	if due && !s.queue.writeDirect(pending.batch) {
		s.queue.wakeWriter()
	}
	return pending
}

// spanFor returns the span that receives a shard's new batches. It starts a new span if the shard changes queues.
func (p *Publisher) spanFor(shard uint32) *shardSpan {
	last, leader := p.spans[shard], p.leaders.addrOf(shard)
	if last != nil && (leader == "" || last.queue.leader == leader) {
		return last
	}
	q := p.queueFor(shard, leader)
	if last != nil && last.queue == q {
		return last
	}
	s := &shardSpan{queue: q, prev: last}
	p.spans[shard] = s
	if last != nil {
		for _, b := range last.queue.openBatches {
			if b != nil && b.span == last {
				last.queue.seal(b)
			}
		}
		last.queue.wakeWriter()
		last.next = s
		last.advance()
	}
	return s
}

// queueFor finds or starts a publish queue for a shard that has none, or whose leader has changed.
func (p *Publisher) queueFor(shard uint32, leader string) *publishQueue {
	if !p.cfg.usesSequences() {
		for _, q := range p.queues {
			if leader == "" || q.leader == leader {
				return q
			}
		}
		for _, q := range p.queues {
			if q.leader == "" || !slices.Contains(p.leaders.addrs, q.leader) {
				q.moveTo(leader)
				return q
			}
		}
	}
	q := newPublishQueue(p, shard)
	q.moveTo(leader)
	p.queues = append(p.queues, q)
	p.running.Go(q.run)
	return q
}

// advance unlinks completed spans, starting at s, so that the next span's batches can be sent.
func (s *shardSpan) advance() {
	for ; s.prev == nil && s.unfinished == 0 && s.next != nil; s = s.next {
		s.next.prev = nil
		s.next.queue.wakeWriter()
	}
}

// blocked reports whether older batches of the same shard are unfinished in another queue.
func (b *batch) blocked() bool { return b.span != nil && b.span.prev != nil }

// leaveSpan stops later batches from waiting for b.
func (b *batch) leaveSpan() {
	if s := b.span; s != nil {
		b.span = nil
		s.unfinished--
		s.advance()
	}
}
