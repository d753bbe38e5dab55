package quorum

import (
	"sync"
	"time"
)

// heartbeatBatcher coalesces the heartbeats of all groups that this server leads to one follower into one
// frame per node tick. raft requests ten heartbeats per timeout for each group, and receives the cached
// response while that is fresh.
type beats struct {
	link *link
	wake chan struct{} // capacity 1

	mu      sync.Mutex
	of      map[uint32]*beat
	running bool
}

// heartbeatState is one group's heartbeat state for one follower.
type beat struct {
	term   uint64
	leader leader
	asked  time.Time // when raft last requested a heartbeat
	at     time.Time // send time of the frame that produced resp; zero if there is no valid response
	answer beatAnswer
	next   chan struct{} // closed when a response is available; nil if no caller is waiting
}

// leader reports whether this server leads a group in a term and is not muted.
type leader interface{ leads(term uint64) bool }

type beatAnswer struct {
	term, last uint64
	flags      uint64
	err        error
}

// tickInterval is the interval between heartbeat frames. Several fit in one heartbeat timeout.
func (t Timings) pace() time.Duration { return t.Heartbeat / 3 }

// maxResponseAge is the maximum age of a cached response given to raft. A leader that receives no responses
// steps down after this time plus one lease.
func (t Timings) fresh() time.Duration { return max(t.Lease, t.pace()*3/2) }

// heartbeatRPCTimeout limits the wait for a heartbeat response. It is well above the lease.
func (t Timings) beatTimeout() time.Duration { return 2 * t.Heartbeat }

// send waits for the next frame. It then returns the follower's cached response if that is fresh, and
// otherwise waits for the response to that frame.
func (b *beats) send(group uint32, term uint64, by leader, closing <-chan struct{}) beatAnswer {
	timings := b.link.node.cfg.Timings
	now := time.Now()
	b.mu.Lock()
	h := b.of[group]
	if h == nil || h.term != term {
		if h != nil && h.next != nil {
			close(h.next) // release the waiter of the previous term
		}
		h = &beat{term: term, leader: by}
		b.of[group] = h
	}
	h.asked = now
	if h.next == nil {
		h.next = make(chan struct{})
	}
	next := h.next
	if !b.running {
		b.running = b.link.node.run(b.loop)
	}
	running := b.running
	b.mu.Unlock()
	if !running {
		return beatAnswer{err: ErrClosed}
	}
	select {
	case b.wake <- struct{}{}:
	default: // already signalled
	}
	timer := time.NewTimer(timings.pace() + timings.beatTimeout())
	defer timer.Stop()
	select {
	case <-next:
		b.mu.Lock()
		defer b.mu.Unlock()
		if h.at.IsZero() && h.answer.err == nil {
			return beatAnswer{err: errTimeout} // the term has changed
		}
		return h.answer
	case <-closing:
		return beatAnswer{err: ErrClosed}
	case <-timer.C:
		b.link.senders[connControl].suspect()
		return beatAnswer{err: errTimeout}
	}
}

// loop sends a frame on each tick while raft requests heartbeats, and otherwise sleeps.
func (b *beats) loop() {
	for {
		if !b.link.node.untilTick() {
			return
		}
		if b.flush(time.Now()) {
			continue
		}
		select {
		case <-b.wake:
		case <-b.link.node.ctx.Done():
			return
		}
	}
}

// untilTick waits for the node's next tick. All periodic work shares these ticks, so that an idle process
// sleeps between them. It returns false when the node closes.
func (n *Node) untilTick() bool {
	pace := n.cfg.Timings.pace()
	timer := time.NewTimer(pace - time.Since(n.began)%pace)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-n.ctx.Done():
		return false
	}
}

// flush sends a frame. It returns false if no group needs a heartbeat.
func (b *beats) flush(now time.Time) bool {
	body := b.due(now)
	if body == nil {
		return false
	}
	_, err := b.link.senders[connControl].start(b.link.node.cfg.Timings.beatTimeout(), frameHeartbeats, 0,
		&call{done: func(f frame, err error) { b.answered(now, f.body, err) }}, body)
	if err != nil {
		b.answered(now, nil, err)
	}
	return true
}

// encodeDue encodes the next frame's heartbeats, and drops the groups for which raft no longer requests any.
// It releases the waiters that have a fresh cached response.
func (b *beats) due(now time.Time) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	fresh := b.link.node.cfg.Timings.fresh()
	var body []byte
	for group, h := range b.of {
		if !h.leader.leads(h.term) || h.next == nil && now.Sub(h.asked) > b.link.node.cfg.Timings.Heartbeat {
			if h.next != nil {
				close(h.next)
			}
			delete(b.of, group)
			continue
		}
		body = appendUints(body, uint64(group), h.term)
		if h.next != nil && !h.at.IsZero() && now.Sub(h.at) < fresh {
			close(h.next)
			h.next = nil
		}
	}
	return body
}

// handleResponse distributes the response to a frame that was sent at the given time. A lost frame is reported
// only to the callers that were already waiting, because the next frame may succeed.
func (b *beats) answered(sent time.Time, body []byte, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for d := (decoder{b: body}); err == nil && len(d.b) > 0; {
		group, term := d.uint(), d.uint()
		a := beatAnswer{term: d.uint(), last: d.uint(), flags: d.uint()}
		switch {
		case d.bad:
			err = errFrame
			continue
		case a.flags&flagAbsent != 0:
			a.err = errAbsent
		case a.flags&flagUnverified != 0:
			a.err = errUnverified
		case a.flags&flagLater != 0:
			a.err = errTimeout
		}
		if h := b.of[uint32(group)]; h != nil && h.term == term {
			h.say(a, sent)
		}
	}
	if err == nil {
		return
	}
	for _, h := range b.of {
		if h.next != nil && h.asked.Before(sent) {
			h.say(beatAnswer{err: err}, time.Time{})
		}
	}
}

// complete stores a response and wakes its waiter. An error is not cached. The caller must hold
// heartbeatBatcher.mu.
func (h *beat) say(a beatAnswer, sent time.Time) {
	h.answer = a
	h.at = sent
	if a.err != nil {
		h.at = time.Time{}
	}
	if h.next != nil {
		close(h.next)
		h.next = nil
	}
}
