package relay

import (
	"context"
	"errors"
	"strings"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// oldestTimeout limits a subscriber's wait for upstream's oldest offset. After it, the last known offset is used.
const oldestTimeout = 2 * time.Second

// KnownOldest implements stream.RemoteOldest.
func (sh *shard) KnownOldest() uint64 { return sh.oldest.Load() }

// refreshOldest fetches upstream's oldest offset into sh.oldest, because upstream does not announce trims. The request
// starts after the call, so it reflects every acknowledged trim. Concurrent calls share a request.
func (sh *shard) refreshOldest(ctx context.Context) {
	if strings.HasPrefix(sh.stream.Name.Stream, wire.CacheLogPrefix) { // a cache cannot be trimmed
		return
	}
	sh.mu.Lock()
	if sh.nextOldestCheck == nil {
		sh.nextOldestCheck = make(chan struct{})
	}
	done, start := sh.nextOldestCheck, !sh.checkingOldest
	sh.checkingOldest = true
	sh.mu.Unlock()
	if start && !sh.stream.relay.spawn(sh.runOldestChecks) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, oldestTimeout)
	defer cancel()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// runOldestChecks fetches upstream's oldest offset, one request at a time, until no subscriber is waiting for it.
func (sh *shard) runOldestChecks() {
	for {
		sh.mu.Lock()
		done := sh.nextOldestCheck
		sh.nextOldestCheck, sh.checkingOldest = nil, done != nil
		sh.mu.Unlock()
		if done == nil {
			return
		}
		sh.oldest.Store(max(sh.oldest.Load(), sh.readOldest()))
		close(done)
	}
}

// readOldest returns upstream's oldest offset, or 0 if upstream does not report it.
func (sh *shard) readOldest() uint64 {
	r := sh.stream.relay
	ctx, cancel := context.WithTimeout(r.ctx, oldestTimeout)
	defer cancel()
	c, err := r.client(ctx, sh.stream.Name.Tenant)
	if err != nil {
		return 0
	}
	_, next, err := c.Read(ctx, upstreamName(sh.stream.Name), client.ReadConfig{Shard: sh.index, End: 1})
	if err == nil && next > 1 { // only control records were removed
		return next
	}
	if e, ok := errors.AsType[*client.CursorError](err); ok && e.Reason == wire.CursorTooOld {
		return e.Available
	}
	return 0
}
