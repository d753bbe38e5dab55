package fleet

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/sleep"
)

// clusterClient implements Cluster by calling the pods of one Target.
type clusterClient struct {
	cfg       Config
	target    Target
	pool      *connPool
	slots     *[numCallKinds]chan struct{}
	freeBytes *atomic.Int64
	// backoffScope, if set, separates this client's backoff from that of the cluster's other calls.
	backoffScope string
}

type call func(context.Context, *admin.Client) error

// read performs a read-only call. It first allows only fastTimeout, and retries with the full timeout if a slot for
// slow reads is free.
func (c *clusterClient) read(ctx context.Context, request call) error {
	began := time.Now()
	if err := c.checkBackoff(readCall, began); err != nil {
		return err
	}
	err := c.tryEach(ctx, request, c.cfg.fastTimeout(), c.cfg.fastTimeout())
	first, unreachable := errors.AsType[*UnreachableError](err)
	if unreachable && time.Since(began) >= c.cfg.fastTimeout() && ctx.Err() == nil && c.acquireSlot(readCall) {
		defer c.releaseSlot(readCall)
		err = c.tryEach(ctx, request, c.cfg.AttemptTimeout, min(c.cfg.CallTimeout, 2*c.cfg.AttemptTimeout))
		if retry, unreachable := errors.AsType[*UnreachableError](err); unreachable {
			retry.Attempts = append(first.Attempts, retry.Attempts...)
		}
	}
	// A cancelled call does not count towards the backoff, because the brokers did not fail.
	if !sleep.Abandoned(ctx) {
		c.recordResult(readCall, began, time.Now(), err)
	}
	return err
}

// mutate performs a mutating call. It fails with errNoFreeSlot if too many clusters have changes in flight that may
// be slow.
func (c *clusterClient) mutate(ctx context.Context, change call) error {
	began := time.Now()
	if err := c.checkBackoff(changeCall, began); err != nil {
		return err
	}
	if !c.isPrompt(began) {
		if !c.acquireSlot(changeCall) {
			return &UnreachableError{Broker: c.target.Broker, Because: errNoFreeSlot}
		}
		defer c.releaseSlot(changeCall)
	}
	err := c.tryEach(ctx, change, c.cfg.ChangeTimeout, c.cfg.ChangeTimeout+c.cfg.AttemptTimeout)
	c.recordChangeDuration(began, time.Now())
	if !sleep.Abandoned(ctx) {
		c.recordResult(changeCall, began, time.Now(), err)
	}
	return err
}

// tryEach tries the pods in turn until one responds or totalTimeout expires. It also continues after an error response
// that may be specific to one broker. That error is returned only if no later pod gives a conclusive response.
func (c *clusterClient) tryEach(ctx context.Context, call call, attemptTimeout, totalTimeout time.Duration) error {
	round, cancel := context.WithTimeout(ctx, totalTimeout)
	defer cancel()
	unreachable := &UnreachableError{Broker: c.target.Broker}
	var brokerErr error
	pods := c.orderedPods()
	for i, pod := range pods {
		err := c.callPod(round, pod, call, attemptTimeout)
		response, responded := errors.AsType[*admin.Error](err)
		switch {
		case err == nil, responded && !isBrokerSpecific(response):
			c.pool.setPreferredPod(pod)
			return err
		case responded && brokerErr == nil:
			brokerErr = err
		case !responded:
			unreachable.Attempts = append(unreachable.Attempts, Attempt{Pod: pod, Err: err})
			if errors.Is(err, context.DeadlineExceeded) {
				c.pool.http.CloseIdleConnections() // each connection to a deleted pod would time out in turn
			}
		default: // keep only the first broker error
		}
		if sleep.Abandoned(ctx) {
			break
		}
		if round.Err() != nil {
			// The remaining pods were not tried and may be healthy, so the next call starts with them.
			c.pool.setPreferredPod(pods[(i+1)%len(pods)])
			break
		}
	}
	if brokerErr != nil {
		return brokerErr
	}
	return unreachable
}

func (c *clusterClient) callPod(ctx context.Context, pod string, call call, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ctx, done := withResponseBudget(ctx, c.freeBytes)
	defer done()
	return call(ctx, &admin.Client{BaseURL: c.target.url(pod), HTTP: c.pool.http})
}

// orderedPods returns the target's pods, rotated to start with the preferred one.
func (c *clusterClient) orderedPods() []string {
	i := max(0, slices.Index(c.target.Pods, c.pool.preferredPod()))
	return slices.Concat(c.target.Pods[i:], c.target.Pods[:i])
}
