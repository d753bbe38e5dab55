package kubeauth

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"
)

// renewInterval is the time between searches for expired results, and between reviews of a result during an outage.
const renewInterval = 5 * time.Second

// maxRetained limits the results that one account retains after they expire. With the default AllowFor, renewing them
// takes a third of reviewsPerSecond.
const maxRetained = 4096

// renewPeriodically repeats the review of each allowed result that has expired and is still retained. Otherwise an outage
// would restore a token or permission that was revoked after its last use.
func (a *Authenticator) renewPeriodically(renew func()) {
	ticker := time.NewTicker(renewInterval)
	defer ticker.Stop()
	for {
		select {
		case <-a.ctx.Done():
			return
		case <-ticker.C:
			renew()
		}
	}
}

func (a *Authenticator) renewPermissions() {
	a.access.renew(a.ctx, a.access.sweep(func(accessKey, *cacheEntry[struct{}]) {}))
}

func (a *Authenticator) renewTokens() {
	// A connected client presents its token rarely, so using a permission counts as using the user's tokens.
	lastUse := make(map[[sha256.Size]byte]time.Time)
	a.access.sweep(func(k accessKey, e *cacheEntry[struct{}]) {
		if e.used.After(lastUse[k.user]) {
			lastUse[k.user] = e.used
		}
	})
	tokens := a.tokens.sweep(func(_ tokenKey, e *cacheEntry[*user]) {
		if used := lastUse[e.value.id]; used.After(e.used) {
			e.used = used
		}
	})
	a.tokens.renew(a.ctx, tokens)
}

// sweep removes the allowed entries that are no longer retained, visits the others, and returns the expired ones' keys.
func (c *reviewCache[K, V]) sweep(visit func(K, *cacheEntry[V])) (expired []K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.owner.cfg.Now()
	for _, key := range c.allowed.Keys() {
		e, _ := c.allowed.Peek(key)
		if !c.retains(e, now) || !now.Before(e.until) && c.accounts[e.account].Len() > maxRetained {
			c.allowed.Remove(key)
			continue
		}
		if visit(key, e); !now.Before(e.until) {
			expired = append(expired, key)
		}
	}
	return expired
}

// renew reviews the keys in batches. It stops when a whole batch fails, because the API server is then unavailable.
func (c *reviewCache[K, V]) renew(ctx context.Context, keys []K) {
	for batch := range slices.Chunk(keys, batchConcurrency) {
		var flights []chan *reviewResult[V]
		c.mu.Lock()
		for _, key := range batch {
			if e, ok := c.allowed.Peek(key); ok && !c.owner.cfg.Now().Before(e.until) {
				flights = append(flights, c.startFlight(key, e.send))
			}
		}
		c.mu.Unlock()
		failed := 0
		for _, flight := range flights {
			if err := awaitFlight(ctx, flight, nil).err; err != nil && !errors.Is(err, errInconclusive) {
				failed++
			}
		}
		if failed == len(batch) {
			return
		}
	}
}
