package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/backoff"
	"felix.dev/felix/client/internal/tokencache"
)

// notFoundGrace is how long brokers must keep reporting not_found before it ends a subscription, because a broker that
// has just started may have an incomplete catalog.
const notFoundGrace = 5 * time.Second

// unknownShardGrace is the same limit for a shard index that brokers reject. It is needed only with ResumeForever,
// which would otherwise wait indefinitely on a stream that was recreated with fewer shards.
const unknownShardGrace = DefaultResumeTimeout

// resumeTimeout returns the configured timeout, or the client's default if it is 0.
func (c *Client) resumeTimeout(configured time.Duration) time.Duration {
	return cmp.Or(c.withDeviceDefault(configured), DefaultResumeTimeout)
}

// withDeviceDefault is like resumeTimeout, but leaves the timeout of other clients unset, so that a redial spread can
// extend it.
func (c *Client) withDeviceDefault(timeout time.Duration) time.Duration {
	if timeout == 0 && c.cfg.Device {
		return ResumeForever
	}
	return timeout
}

// retryPolicy decides which errors a subscriber retries during one outage.
type retryPolicy struct {
	tokens  *tokencache.Cache
	forever bool
	// shard is the index of a shard that is known to have existed, or 0.
	shard uint32
	// unknownSince is when the current run of errors about an unknown stream or shard began, or zero if there is none.
	unknownSince time.Time
}

func (c *Client) newRetryPolicy(timeout time.Duration, shard uint32) retryPolicy {
	return retryPolicy{tokens: c.tokens, forever: timeout == ResumeForever, shard: shard}
}

// allows records a failed attempt and reports whether to make another.
func (p *retryPolicy) allows(err error, now time.Time) bool {
	if codeOf(err) != wire.CodeNotFound && !p.shardUnknown(err) {
		p.unknownSince = time.Time{}
		return p.transient(err)
	}
	if p.unknownSince.IsZero() {
		p.unknownSince = now
	}
	if p.shardUnknown(err) {
		return !p.forever || now.Sub(p.unknownSince) <= unknownShardGrace
	}
	return retryable(err) && now.Sub(p.unknownSince) <= notFoundGrace
}

// transient is like retryable, but includes token failures that an outage causes. A token source usually needs the
// network too, and so does the process that renews a token file.
func (p *retryPolicy) transient(err error) bool {
	if retryable(err) || isA[*tokencache.SourceError](err) || awaitsNewerToken(p.tokens, err) {
		return true
	}
	return p.forever && codeOf(err) == wire.CodeUnauthenticated && p.tokens.AwaitsRenewal()
}

// awaitsNewerToken reports whether err rejects a revoked token that can be replaced. The replacement may take several
// attempts, because by default a revocation also rejects the tokens of the following minute.
func awaitsNewerToken(tokens *tokencache.Cache, err error) bool {
	return codeOf(err) == wire.CodeRevoked && tokens.Renewable()
}

// shardUnknown reports whether err may come from a broker that has not yet learned of an added shard. The shard has
// existed, so invalid_request cannot mean that the request is malformed.
func (p *retryPolicy) shardUnknown(err error) bool {
	return p.shard > 0 && codeOf(err) == wire.CodeInvalidRequest
}

// retryFor repeats a request until it succeeds, fails permanently, the timeout passes or ctx ends. See
// retryPolicy.shard for the shard parameter.
func (c *Client) retryFor(ctx context.Context, timeout time.Duration, shard uint32, request func() error) error {
	policy, began := c.newRetryPolicy(timeout, shard), time.Now()
	for r := backoff.New(); ; {
		err := request()
		if err == nil || !policy.allows(err, time.Now()) || time.Since(began) > c.resumeTimeout(timeout) {
			return err
		}
		if err := r.Wait(ctx, retryAfterOf(err)); err != nil {
			return err
		}
	}
}

// lookUp sends a request that precedes a subscription. It retries the request only if the forever flag is set.
func (c *Client) lookUp(ctx context.Context, forever bool, request func() error) error {
	if !forever {
		return request()
	}
	return c.retryFor(ctx, ResumeForever, 0, request)
}

// explainExpiry adds the token's expiry to an authentication error, because brokers do not reveal the cause.
func (c *Client) explainExpiry(err error) error {
	if expired := c.tokens.RejectedExpiry(); codeOf(err) == wire.CodeUnauthenticated && !expired.IsZero() {
		return fmt.Errorf("%w: the token expired at %s and was not renewed", err, expired.UTC().Format(time.RFC3339))
	}
	return err
}
