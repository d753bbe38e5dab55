package relay

import (
	"context"
	"errors"
	"strings"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// oldestTimeout limits the wait for upstream's oldest offset.
const oldestTimeout = 2 * time.Second

// KnownOldest implements stream.RemoteOldest.
func (sh *shard) KnownOldest() uint64 { return sh.oldest.Load() }

// oldestCheck is one request for upstream's oldest offset.
type oldestCheck struct {
	done chan struct{}
	err  error // set before the done channel is closed
}

// refreshOldest fetches upstream's oldest offset into sh.oldest, because upstream does not announce trims. The request
// starts after the call, so it reflects every acknowledged trim. Concurrent calls share a request.
func (sh *shard) refreshOldest(ctx context.Context) error {
	if strings.HasPrefix(sh.stream.Name.Stream, wire.CacheLogPrefix) { // a cache cannot be trimmed
		return nil
	}
	sh.mu.Lock()
	if sh.nextOldestCheck == nil {
		sh.nextOldestCheck = &oldestCheck{done: make(chan struct{})}
	}
	check, start := sh.nextOldestCheck, !sh.checkingOldest
	sh.checkingOldest = true
	sh.mu.Unlock()
	if start && !sh.stream.relay.spawn(sh.runOldestChecks) {
		return sh.stream.relay.closingError()
	}
	ctx, cancel := context.WithTimeout(ctx, oldestTimeout)
	defer cancel()
	select {
	case <-check.done:
		return check.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// runOldestChecks fetches upstream's oldest offset, one request at a time, until no subscriber is waiting for it.
func (sh *shard) runOldestChecks() {
	for {
		sh.mu.Lock()
		check := sh.nextOldestCheck
		sh.nextOldestCheck, sh.checkingOldest = nil, check != nil
		sh.mu.Unlock()
		if check == nil {
			return
		}
		var oldest uint64
		oldest, check.err = sh.readOldest()
		sh.oldest.Store(max(sh.oldest.Load(), oldest))
		close(check.done)
	}
}

// readOldest returns upstream's oldest offset, or 0 if upstream is too old to report it. It also adopts upstream's horizon.
// A relay forwards the reads, so both are the leader's.
func (sh *shard) readOldest() (uint64, error) {
	r := sh.stream.relay
	ctx, cancel := context.WithTimeout(r.ctx, oldestTimeout)
	defer cancel()
	c, err := r.client(ctx, sh.stream.Name.Tenant)
	if err != nil {
		return 0, err
	}
	for from := uint64(0); ; {
		var horizon client.Horizon
		_, next, err := c.Read(ctx, upstreamName(sh.stream.Name), client.ReadConfig{Shard: sh.index, From: from, End: from + 1, Horizon: &horizon})
		sh.fed.AdoptHorizon(horizon)
		switch e, outside := errors.AsType[*client.CursorError](err); {
		case err == nil && next > from+1: // only control records were removed
			return next, nil
		case isUnsupported(err):
			return 0, nil
		case !outside || e.Reason != wire.CursorTooOld || e.Available <= from:
			return from, err
		default:
			from = e.Available
		}
		if d := sh.stream.details.Load(); d == nil || !d.Compacted { // otherwise read again, because an error has no horizon
			return from, nil
		}
	}
}
