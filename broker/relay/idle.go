package relay

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/stream"
)

// askedFor is how long upstream's word on the shards of a stream is believed.
const askedFor = 30 * time.Second

// lookAfter is the keeper's loop: what nobody uses goes.
func (r *Relay) lookAfter() {
	tick := time.NewTicker(max(min(r.cfg.IdleTimeout/4, 5*time.Second), 10*time.Millisecond))
	defer tick.Stop()
	rings := time.NewTicker(time.Second)
	defer rings.Stop()
	for {
		select {
		case <-r.life.Done():
			return
		case <-rings.C:
			r.trimRings()
			continue
		case <-tick.C:
		}
		now := time.Now()
		var due []*Stream
		for _, s := range r.all() {
			if s.keep(now) && now.Sub(s.asked) >= askedFor {
				due = append(due, s)
			}
		}
		r.askAgain(due, now)
		r.dropKnown(now)
		r.dropUnused(now)
	}
}

// keep looks after one stream, and says whether it stays.
func (s *Stream) keep(now time.Time) bool {
	idle := true
	for _, k := range s.shards() {
		k.dropParked(now.Add(-parkedFor))
		if k.idle(now, s.relay.cfg.IdleTimeout) {
			k.stopFeeding()
			continue
		}
		idle = false
		if k.mirror.Info().Subscriptions > 0 {
			k.feedAgain()
		}
	}
	if idle {
		s.retire(stream.EndMoved, "idle timeout") // there are no readers; who publishes next comes anew
	}
	return !idle
}

// feedAgain begins to feed a shard with readers whose feed has ended: a reader came at
// the moment at which it did.
func (k *shard) feedAgain() {
	k.mu.Lock()
	fed := k.feeding != nil
	k.mu.Unlock()
	if !fed {
		over, cancel := context.WithCancel(context.Background())
		cancel() // begun, and not waited for
		_ = k.feed(over, nil)
	}
}

// askedAtOnce is how many streams upstream is asked for again at a time.
const askedAtOnce = 8

// askAgain looks whether streams are what they were upstream, some at a time: those that
// were opened together would be asked for together for ever.
func (r *Relay) askAgain(due []*Stream, now time.Time) {
	if len(due) == 0 || !r.askingAgain.CompareAndSwap(false, true) {
		return
	}
	for _, s := range due {
		s.asked = now
	}
	begun := r.begin(func() {
		defer r.askingAgain.Store(false)
		var g errgroup.Group
		g.SetLimit(askedAtOnce)
		for _, s := range due {
			g.Go(func() error { s.Refresh(); return nil })
		}
		_ = g.Wait() // there are no errors
	})
	if !begun {
		r.askingAgain.Store(false)
	}
}

// Refresh has upstream say again what the stream is, and ends it here if that is another one
// than was opened. It is done every half minute anyhow.
func (s *Stream) Refresh() {
	r := s.relay
	ctx, cancel := context.WithTimeout(r.life, openWait)
	defer cancel()
	c, err := r.client(ctx, s.Name.Tenant)
	if err != nil {
		return
	}
	have := len(s.shards()) // before the request: the stream may grow while it is in flight
	d, err := c.Describe(ctx, upstreamName(s.Name), []string{r.cfg.Self})
	if err != nil || s.predatesGrowth(d.Count, d.Routing, time.Now()) {
		return
	}
	s.details.Store(d.Details)
	switch err := s.reconfigure(); {
	case int(d.Count) < have || d.Routing != s.Routing:
		s.retire(stream.EndShutdown, "the shard count changed")
	case err != nil:
		s.retire(stream.EndShutdown, "the stream's settings cannot be applied: "+err.Error())
	case int(d.Count) > have:
		s.grow(d.Count)
	}
}
