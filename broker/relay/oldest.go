package relay

import (
	"context"
	"errors"
	"strings"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// oldestTimeout limits how long a slow or unreachable upstream delays a subscriber whose records are in the tail ring.
const oldestWait = 2 * time.Second

// refreshOldest updates sh.oldest with a request that starts after the call, so that the result reflects every
// acknowledged trim. Upstream does not announce trims. Concurrent calls share a request.
func (k *shard) refreshOldest(ctx context.Context) {
	if strings.HasPrefix(k.stream.Name.Stream, wire.CacheLogPrefix) { // a cache cannot be trimmed
		return
	}
	k.mu.Lock()
	if k.nextCheck == nil {
		k.nextCheck = make(chan struct{})
	}
	done, start := k.nextCheck, !k.checking
	k.checking = true
	k.mu.Unlock()
	if start && !k.stream.relay.begin(k.checkOldest) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, oldestWait)
	defer cancel()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// checkOldest sends one request at a time while subscribers wait for one.
func (k *shard) checkOldest() {
	for {
		k.mu.Lock()
		done := k.nextCheck
		k.nextCheck, k.checking = nil, done != nil
		k.mu.Unlock()
		if done == nil {
			return
		}
		k.oldest.Store(max(k.oldest.Load(), k.readOldest()))
		close(done)
	}
}

// readOldest returns upstream's oldest offset, or 0 if upstream does not report it.
func (k *shard) readOldest() uint64 {
	r := k.stream.relay
	ctx, cancel := context.WithTimeout(r.life, oldestWait)
	defer cancel()
	c, err := r.client(ctx, k.stream.Name.Tenant)
	if err == nil {
		_, _, err = c.Read(ctx, upstreamName(k.stream.Name), client.ReadConfig{Shard: k.index, End: 1})
	}
	if e, ok := errors.AsType[*client.CursorError](err); ok && e.Reason == wire.CursorTooOld {
		return e.Available
	}
	return 0
}
