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
	// descriptionTTL is the maximum age of a cached description that is used to open or describe a stream.
	descriptionTTL = time.Second
	// ownerTTL is the maximum age of a cached description that is used to find the FelixStream of an unopened stream.
	ownerTTL = 30 * time.Second
	// negativeTTL is how long a failed lookup is cached.
	negativeTTL = time.Second

	// Limits on cached lookups, on lookups in flight, and on one tenant's lookups in flight. A full cache evicts a
	// finished lookup. A lookup beyond the other two limits fails as overloaded.
	maxCachedLookups = 16384
	maxLookups       = 256
	maxTenantLookups = 64
)

// lookup is a request for a stream's description from upstream, and caches its result.
type lookup struct {
	done        chan struct{}
	description client.Description // this and the following fields are set before the done channel is closed
	err         error
	finishedAt  time.Time
}

func (l *lookup) finished() bool { return isClosed(l.done) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// isFresh reports whether the lookup is in flight or its result is younger than age (at most negativeTTL for an error).
func (l *lookup) isFresh(now time.Time, age time.Duration) bool {
	if l.finished() && l.err != nil {
		age = min(age, negativeTTL)
	}
	return !l.finished() || now.Sub(l.finishedAt) < age
}

// canAnswer reports whether a request that accepts a description of that age can use the lookup.
func (l *lookup) canAnswer(now time.Time, age time.Duration, via []string) bool {
	// If relays form a loop, the lookup in flight could be waiting for this request. A request from another relay
	// therefore starts a separate lookup.
	if !l.finished() {
		return len(via) == 0
	}
	// Clients do not retry not_found, and this one may just have created the stream.
	if e, ok := errors.AsType[*stream.Error](l.err); ok && e.Code == wire.CodeNotFound && age <= descriptionTTL {
		return false
	}
	return l.isFresh(now, age)
}

// describeCached returns upstream's description of a stream, from the cache if it is younger than age. It does not open
// the stream, because the caller may not be authorized yet. An error is a *stream.Error.
func (r *Relay) describeCached(ctx context.Context, name stream.Name, age time.Duration, via []string) (client.Description, error) {
	r.mu.Lock()
	l := r.lookups[name]
	if l == nil || !l.canAnswer(time.Now(), age, via) {
		if err := r.admitLookup(name.Tenant); err != nil {
			r.mu.Unlock()
			return client.Description{}, err
		}
		l = &lookup{done: make(chan struct{})}
		r.cacheLookup(name, l)
		r.lookupsInFlight++
		r.tenantLookups[name.Tenant]++
		r.tasks.Go(func() { r.runLookup(name, l, via) })
	}
	r.mu.Unlock()
	select {
	case <-l.done:
		return l.description, l.err
	case <-ctx.Done():
		return client.Description{}, r.unreachableError(context.Cause(ctx))
	}
}

// admitLookup returns an error if the relay is closed or has too many lookups in flight. The caller holds mu.
func (r *Relay) admitLookup(tenant string) error {
	if r.closed {
		return r.closingError()
	}
	if r.lookupsInFlight < maxLookups && r.tenantLookups[tenant] < maxTenantLookups {
		return nil
	}
	return &stream.Error{
		Code: wire.CodeOverloaded, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: "upstream_questions",
		Message: "too many stream lookups are in progress",
	}
}

// cacheLookup stores l, and evicts a finished lookup if the cache is full. The caller holds mu.
func (r *Relay) cacheLookup(name stream.Name, l *lookup) {
	if len(r.lookups) >= maxCachedLookups {
		for other, l := range r.lookups { // evict any finished lookup; at worst it has to be repeated
			if l.finished() {
				delete(r.lookups, other)
				break
			}
		}
	}
	r.lookups[name] = l
}

func (r *Relay) runLookup(name stream.Name, l *lookup, via []string) {
	ctx, cancel := context.WithTimeout(r.ctx, openTimeout)
	defer cancel()
	c, err := r.client(ctx, name.Tenant)
	if err == nil {
		via = append(slices.Clone(via), r.cfg.Self)
		l.description, err = c.Describe(ctx, upstreamName(name), via)
		if ctx.Err() == nil && isConnectionLost(err) { // the client now connects to another broker
			l.description, err = c.Describe(ctx, upstreamName(name), via)
		}
		r.logDenial(name.Tenant, err)
	}
	if err != nil {
		l.err = r.toStreamError(err)
	}
	l.finishedAt = time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lookupsInFlight--
	decrement(r.tenantLookups, name.Tenant)
	close(l.done)
}

// expireLookups removes outdated lookups from the cache. An open stream stores its own description.
func (r *Relay) expireLookups(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, l := range r.lookups {
		if !l.isFresh(now, ownerTTL) {
			delete(r.lookups, name)
		}
	}
}

// Describe returns upstream's description of a stream, which may be cached. The via parameter lists the relays that the
// request has passed through. Describe waits for a few seconds at most. An error is a *stream.Error.
func (r *Relay) Describe(ctx context.Context, name stream.Name, via []string) (client.Description, error) {
	if s := r.findOpen(name); s != nil {
		s.awaitRefresh(ctx) // clients route keys and discover shards with the result, so it must be recent
	}
	if s := r.findOpen(name); s != nil {
		return s.Description(), nil
	}
	return r.describeCached(ctx, name, descriptionTTL, via)
}

// GroupIncarnation returns the value that upstream last reported for an open stream, or "" if there is none.
func (r *Relay) GroupIncarnation(name stream.Name) string {
	if s := r.findOpen(name); s != nil {
		if d := s.details.Load(); d != nil {
			return d.GroupIncarnation
		}
	}
	return ""
}

// Object returns the FelixStream resource against which upstream authorizes access to a stream, so that the relay
// grants the same permissions. It contacts upstream only if the stream is not open. An error is a *stream.Error.
func (r *Relay) Object(ctx context.Context, name stream.Name) (namespace, object string, err error) {
	var details *wire.StreamDetails
	if s := r.findOpen(name); s != nil {
		details = s.details.Load()
	} else {
		d, err := r.describeCached(ctx, name, ownerTTL, nil)
		if e, ok := errors.AsType[*stream.Error](err); ok && e.Code != wire.CodeNotFound {
			return "", "", e
		}
		details = d.Details
	}
	if details == nil || details.Object == "" { // upstream is too old to report the object, or lacks the stream
		return name.Tenant, strings.TrimPrefix(name.Stream, wire.CacheLogPrefix), nil
	}
	return details.ObjectNamespace, details.Object, nil
}
