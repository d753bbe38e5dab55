package oidc

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"

	"felix.dev/felix/internal/base/sleep"
)

// refreshWait is how long a token with an unknown key waits for a fetch. Verification then fails with a retryable
// error.
const refreshWait = 5 * time.Second

type keySet struct {
	endpoint
	state atomic.Pointer[keyState]
	// nextFetch is closed after the next fetch that has yet to start. A running fetch may miss a new key.
	nextFetch     atomic.Pointer[chan struct{}]
	fetchRequests chan struct{} // wakes keySet.run to fetch early; capacity 1
}

type keyState struct {
	keys []key // keys of the last valid set
	err  error // error of the last fetch
}

func newKeySet(e endpoint) *keySet {
	s := &keySet{endpoint: e, fetchRequests: make(chan struct{}, 1)}
	s.state.Store(&keyState{err: errors.New("keys have not been fetched yet")})
	s.nextFetch.Store(new(make(chan struct{})))
	return s
}

func (s *keySet) run(ctx context.Context, cfg *Config) {
	retry := &backoff.ExponentialBackOff{InitialInterval: cfg.MinInterval, MaxInterval: cfg.Interval, Multiplier: 2, RandomizationFactor: 0.25}
	var logged []skippedKey
	for {
		done := s.nextFetch.Swap(new(make(chan struct{})))
		keys, skipped, err := s.fetch(ctx)
		if ctx.Err() != nil {
			return
		}
		if skipped != nil {
			s.logSkipped(ctx, cfg.Log, skipped, logged)
			logged = skipped
		}
		wait := cfg.Interval
		if err != nil {
			wait = retry.NextBackOff()
			if !errors.Is(err, errNoKeys) {
				keys = s.state.Load().keys
			}
			cfg.Log.Warn("failed to fetch the OIDC issuer's keys", slog.String("issuer", s.issuer), slog.Int("cached_keys", len(keys)), slog.Any("error", err))
		} else {
			retry.Reset()
		}
		s.state.Store(&keyState{keys, err})
		close(*done)
		if sleep.For(ctx, cfg.MinInterval) != nil || sleep.UntilWoken(ctx, wait-cfg.MinInterval, s.fetchRequests) != nil {
			return
		}
	}
}

func (s *keySet) logSkipped(ctx context.Context, log *slog.Logger, skipped, logged []skippedKey) {
	for _, k := range skipped {
		level := slog.LevelWarn
		if k.expected {
			level = slog.LevelInfo
		}
		if !slices.Contains(logged, k) {
			log.LogAttrs(ctx, level, "skipped a key of the OIDC issuer", slog.String("issuer", s.issuer), slog.String("kid", k.id), slog.String("reason", k.reason))
		}
	}
}

// refresh requests a fetch, waits up to refreshWait for it, and returns its error.
func (s *keySet) refresh(ctx context.Context) error {
	done := s.nextFetch.Load()
	sleep.Wake(s.fetchRequests)
	ctx, cancel := context.WithTimeout(ctx, refreshWait)
	defer cancel()
	select {
	case <-*done:
		return s.state.Load().err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *keySet) contains(thumbprint string) bool {
	return slices.ContainsFunc(s.state.Load().keys, func(k key) bool { return k.thumbprint == thumbprint })
}
