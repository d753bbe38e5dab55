package quorum

import (
	"sync"
	"time"

	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/base/sleep"
)

// heartbeatBatcher sends one follower the heartbeats of all groups that this server leads, in one frame per node tick.
// raft requests ten heartbeats per timeout for each group. Those requests are answered from the follower's cached
// response while that response is recent.
type heartbeatBatcher struct {
	link *link
	wake chan struct{} // signals that raft requested a heartbeat; capacity 1

	mu      sync.Mutex
	groups  map[uint32]*heartbeatState
	running bool
}

// heartbeatState is one group's heartbeat state for one follower.
type heartbeatState struct {
	term        uint64
	leader      leaderChecker
	requestedAt time.Time // when raft last requested a heartbeat
	sentAt      time.Time // send time of the frame that produced resp; zero if there is no valid response
	resp        heartbeatResponse
	ready       chan struct{} // closed when a response is available; nil if no caller is waiting
}

// leaderChecker reports whether this server leads a group in a term and is not muted.
type leaderChecker interface{ leads(term uint64) bool }

type heartbeatResponse struct {
	term, last uint64
	flags      uint64
	err        error
}

// tickInterval is the interval between heartbeat frames. Several fit in one heartbeat timeout.
func (t Timings) tickInterval() time.Duration { return t.Heartbeat / 3 }

// maxResponseAge is the maximum age of a cached response given to raft. A leader that receives no responses
// steps down after this time plus one lease and the grace period.
func (t Timings) maxResponseAge() time.Duration { return max(t.Lease, t.tickInterval()*3/2) }

// heartbeatRPCTimeout is the time after which a heartbeat or history request fails. It is at least twice the lease.
func (t Timings) heartbeatRPCTimeout() time.Duration { return 2 * t.Heartbeat }

// send waits until the next heartbeat frame is sent. It then returns the follower's cached response if that response is
// recent, and otherwise waits for the response to the new frame.
func (b *heartbeatBatcher) send(group uint32, term uint64, owner leaderChecker, closing <-chan struct{}) heartbeatResponse {
	timings := b.link.node.cfg.Timings
	now := time.Now()
	b.mu.Lock()
	h := b.groups[group]
	if h == nil || h.term != term {
		if h != nil && h.ready != nil {
			close(h.ready) // release the waiter of the previous term
		}
		h = &heartbeatState{term: term, leader: owner}
		b.groups[group] = h
	}
	h.requestedAt = now
	if h.ready == nil {
		h.ready = make(chan struct{})
	}
	next := h.ready
	if !b.running {
		b.running = b.link.node.spawn(b.loop)
	}
	running := b.running
	b.mu.Unlock()
	if !running {
		return heartbeatResponse{err: ErrClosed}
	}
	sleep.Wake(b.wake)
	timer := time.NewTimer(timings.tickInterval() + timings.heartbeatRPCTimeout() + b.link.grace())
	defer timer.Stop()
	select {
	case <-next:
		b.mu.Lock()
		defer b.mu.Unlock()
		if h.sentAt.IsZero() && h.resp.err == nil {
			return heartbeatResponse{err: errTimeout} // the term changed or the leadership ended before any response
		}
		return h.resp
	case <-closing:
		return heartbeatResponse{err: ErrClosed}
	case <-timer.C:
		b.link.senders[connControl].dropIfUnresponsive()
		return heartbeatResponse{err: errTimeout}
	}
}

// loop sends a frame on each tick while raft requests heartbeats, and otherwise sleeps.
func (b *heartbeatBatcher) loop() {
	for {
		if !b.link.node.waitForTick() {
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

// waitForTick waits for the node's next tick. All periodic work shares these ticks, so that an idle process
// sleeps between them. It returns false when the node closes.
func (n *Node) waitForTick() bool { return sleep.For(n.ctx, n.untilTick()) == nil }

func (n *Node) untilTick() time.Duration {
	interval := n.cfg.Timings.tickInterval()
	return interval - time.Since(n.startedAt)%interval
}

// flush sends a frame. It returns false if no group needs a heartbeat.
func (b *heartbeatBatcher) flush(now time.Time) bool {
	body := b.encodeDue(now)
	if body == nil {
		return false
	}
	_, err := b.link.senders[connControl].start(b.link.node.ctx.Done(), b.link.node.cfg.Timings.heartbeatRPCTimeout(), frameHeartbeats, 0,
		&call{done: func(f frame, err error) {
			if err == nil {
				b.link.observeHeartbeat(&b.link.lastResponseAt, time.Now())
			}
			b.handleResponse(now, f.body, err)
		}}, body)
	if err != nil {
		b.handleResponse(now, nil, err)
	}
	return true
}

// encodeDue encodes the next frame's heartbeats, and drops the groups for which raft no longer requests any.
// It releases the waiters that have a fresh cached response.
func (b *heartbeatBatcher) encodeDue(now time.Time) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	fresh := b.link.node.cfg.Timings.maxResponseAge()
	abandoned := b.link.node.cfg.Timings.Heartbeat + b.link.grace()
	var body []byte
	for group, h := range b.groups {
		if !h.leader.leads(h.term) || h.ready == nil && now.Sub(h.requestedAt) > abandoned {
			if h.ready != nil {
				close(h.ready)
			}
			delete(b.groups, group)
			continue
		}
		body = codec.AppendUvarints(body, uint64(group), h.term)
		if h.ready != nil && !h.sentAt.IsZero() && now.Sub(h.sentAt) < fresh {
			close(h.ready)
			h.ready = nil
		}
	}
	return body
}

// handleResponse passes the response to a heartbeat frame, sent at the given time, to each group. A lost frame is
// reported only to the callers that were already waiting, because the next frame may succeed.
func (b *heartbeatBatcher) handleResponse(sent time.Time, body []byte, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for d := (codec.Decoder{Rest: body}); err == nil && len(d.Rest) > 0; {
		group, term := d.Uvarint(), d.Uvarint()
		a := heartbeatResponse{term: d.Uvarint(), last: d.Uvarint(), flags: d.Uvarint()}
		switch {
		case d.Failed:
			err = errMalformedFrame
			continue
		case a.flags&flagAbsent != 0:
			a.err = errGroupNotOpen
		case a.flags&flagUnverified != 0:
			a.err = errUnverified
		case a.flags&flagRetry != 0:
			a.err = errTimeout
		}
		if h := b.groups[uint32(group)]; h != nil && h.term == term {
			h.complete(a, sent)
		}
	}
	if err == nil {
		return
	}
	for _, h := range b.groups {
		if h.ready != nil && h.requestedAt.Before(sent) {
			h.complete(heartbeatResponse{err: err}, time.Time{})
		}
	}
}

// complete stores a response and wakes its waiter. An error is not cached. The caller must hold heartbeatBatcher.mu.
func (h *heartbeatState) complete(a heartbeatResponse, sent time.Time) {
	h.resp = a
	h.sentAt = sent
	if a.err != nil {
		h.sentAt = time.Time{}
	}
	if h.ready != nil {
		close(h.ready)
		h.ready = nil
	}
}
