package relay

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

const (
	// openAge is how old upstream's word on a stream may be for it to be opened.
	openAge = time.Second
	// objectAge is how old it may be to say whose a stream is that is not open.
	objectAge = 30 * time.Second
	// unknownFor is how long upstream is not asked again for a stream that it has refused.
	unknownFor = time.Second

	// maxKnown bounds what is remembered of streams, maxAsking how many upstream is asked
	// for at a time, and maxAskingTenant how many of these are one tenant's.
	maxKnown        = 16384
	maxAsking       = 256
	maxAskingTenant = 64
)

// lookup is upstream's word on a stream: on its way, or given.
type lookup struct {
	done chan struct{}
	d    client.Description // what follows is set before done is closed
	err  error
	at   time.Time
}

func (l *lookup) given() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// fresh says that it will do for who wants it to be no older than age.
func (l *lookup) fresh(now time.Time, age time.Duration) bool {
	if l.given() && l.err != nil {
		age = min(age, unknownFor)
	}
	return !l.given() || now.Sub(l.at) < age
}

// look has upstream say what it knows of a stream, unless it has just done so. It does
// not open it: who asks need not be one who may use it. An error is a *stream.Error.
func (r *Relay) look(ctx context.Context, name stream.Name, age time.Duration, via []string) (client.Description, error) {
	r.mu.Lock()
	l := r.known[name]
	// Who comes through other relays does not wait for a question that may be waiting for them.
	if l == nil || !l.fresh(time.Now(), age) || len(via) > 0 && !l.given() {
		if err := r.mayAsk(name.Tenant); err != nil {
			r.mu.Unlock()
			return client.Description{}, err
		}
		l = &lookup{done: make(chan struct{})}
		r.remember(name, l)
		r.asking++
		r.askingOf[name.Tenant]++
		r.tasks.Go(func() { r.lookUp(name, l, via) })
	}
	r.mu.Unlock()
	select {
	case <-l.done:
		return l.d, l.err
	case <-ctx.Done():
		return client.Description{}, unreachable(context.Cause(ctx))
	}
}

// mayAsk says whether one more question may be asked; nil: it may. The caller holds mu.
func (r *Relay) mayAsk(tenant string) error {
	if r.closed {
		return closing()
	}
	if r.asking < maxAsking && r.askingOf[tenant] < maxAskingTenant {
		return nil
	}
	return &stream.Error{
		Code: wire.CodeOverloaded, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: "upstream_questions",
		Message: "too many upstream stream lookups are in progress",
	}
}

// remember keeps a question for its answer. The caller holds mu.
func (r *Relay) remember(name stream.Name, l *lookup) {
	if len(r.known) >= maxKnown {
		for other, l := range r.known { // any: it is only asked for again
			if l.given() {
				delete(r.known, other)
				break
			}
		}
	}
	r.known[name] = l
}

// lookUp asks.
func (r *Relay) lookUp(name stream.Name, l *lookup, via []string) {
	ctx, cancel := context.WithTimeout(r.life, openWait)
	defer cancel()
	c, err := r.client(ctx, name.Tenant)
	if err == nil {
		l.d, err = c.Describe(ctx, upstreamName(name), append(slices.Clone(via), r.cfg.Self))
	}
	if err != nil {
		l.err = asError(err)
	}
	l.at = time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asking--
	if r.askingOf[name.Tenant]--; r.askingOf[name.Tenant] == 0 {
		delete(r.askingOf, name.Tenant)
	}
	close(l.done)
}

// dropKnown forgets what is too old to be of use. What is open is known by itself.
func (r *Relay) dropKnown(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, l := range r.known {
		if !l.fresh(now, objectAge) {
			delete(r.known, name)
		}
	}
}

// Describe is what upstream says of a stream, or has said, if it is open. via are the
// relays that it is asked through. It waits a few seconds at most; an error is a
// *stream.Error.
func (r *Relay) Describe(ctx context.Context, name stream.Name, via []string) (client.Description, error) {
	if s := r.opened(name); s != nil {
		s.awaitRefresh(ctx) // clients map keys and discover shards by the result
	}
	if s := r.opened(name); s != nil {
		return client.Description{Shards: client.Shards{Count: uint32(len(s.shards())), Routing: s.Routing}, Details: s.details.Load()}, nil
	}
	return r.look(ctx, name, openAge, via)
}

// Object names the FelixStream that permissions on a stream are looked up on: upstream's
// answer, so that a client may the same here and there. Of a stream that is open it is
// known; for another one this waits. An error is a *stream.Error.
func (r *Relay) Object(ctx context.Context, name stream.Name) (namespace, object string, err error) {
	var details *wire.StreamDetails
	if s := r.opened(name); s != nil {
		details = s.details.Load()
	} else {
		d, err := r.look(ctx, name, objectAge, nil)
		if e, ok := errors.AsType[*stream.Error](err); ok && e.Code != wire.CodeNotFound {
			return "", "", e
		}
		details = d.Details
	}
	if details == nil || details.Object == "" { // upstream is older, or knows no such stream
		return name.Tenant, strings.TrimPrefix(name.Stream, wire.CacheLogPrefix), nil
	}
	return details.ObjectNamespace, details.Object, nil
}
