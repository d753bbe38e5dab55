package fleet

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/admin"
)

// caller implements Cluster by calling the pods of one Target.
type caller struct {
	cfg       Config
	target    Target
	link      *link
	slots     *[kinds]chan struct{}
	freeBytes *atomic.Int64
}

// call is one admin API request to one broker.
type call func(context.Context, *admin.Client) error

// read performs a read-only call. It first uses the fast timeout, and retries with the full timeout if a slot is free.
func (c *caller) ask(ctx context.Context, question call) error {
	began := time.Now()
	if err := c.begin(asking, began); err != nil {
		return err
	}
	err := c.tryEach(ctx, question, c.cfg.fastTimeout(), c.cfg.fastTimeout())
	first, nobody := errors.AsType[*UnreachableError](err)
	if nobody && time.Since(began) >= c.cfg.fastTimeout() && ctx.Err() == nil && c.enter(asking) {
		defer c.leave(asking)
		err = c.tryEach(ctx, question, c.cfg.AttemptTimeout, min(c.cfg.CallTimeout, 2*c.cfg.AttemptTimeout))
		if again, nobody := errors.AsType[*UnreachableError](err); nobody {
			again.Attempts = append(first.Attempts, again.Attempts...)
		}
	}
	if ctx.Err() == nil { // a cancelled call is not the brokers' failure
		c.recordResult(asking, began, time.Now(), err)
	}
	return err
}

// change performs a mutating call, which always needs a slot.
func (c *caller) change(ctx context.Context, change call) error {
	began := time.Now()
	if err := c.begin(changing, began); err != nil {
		return err
	}
	if !c.enter(changing) {
		return &UnreachableError{Broker: c.target.Broker, Because: errBusy}
	}
	defer c.leave(changing)
	err := c.tryEach(ctx, change, c.cfg.ChangeTimeout, c.cfg.ChangeTimeout+c.cfg.AttemptTimeout)
	if ctx.Err() == nil {
		c.recordResult(changing, began, time.Now(), err)
	}
	return err
}

// tryEach tries the pods in turn until one responds. An error that is specific to one broker is returned only if no other
// pod gives a better response.
func (c *caller) tryEach(ctx context.Context, call call, one, all time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, all)
	defer cancel()
	unreachable := &UnreachableError{Broker: c.target.Broker}
	var trouble error
	pods := c.pods()
	for i, pod := range pods {
		err := c.attempt(ctx, pod, call, one)
		answer, answered := errors.AsType[*admin.Error](err)
		switch {
		case err == nil, answered && !anotherMayKnow(answer):
			c.link.beginWith(pod)
			return err
		case answered && trouble == nil:
			trouble = err
		case !answered:
			unreachable.Attempts = append(unreachable.Attempts, Attempt{Pod: pod, Err: err})
		default: // keep only the first broker error
		}
		if ctx.Err() != nil {
			// The remaining pods were not tried and may be healthy, so the next call starts with them.
			c.link.beginWith(pods[(i+1)%len(pods)])
			break
		}
	}
	if trouble != nil {
		return trouble
	}
	return unreachable
}

// attempt sends a call to one pod.
func (c *caller) attempt(ctx context.Context, pod string, call call, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	ctx, done := withResponseBudget(ctx, c.freeBytes)
	defer done()
	return call(ctx, &admin.Client{BaseURL: c.target.url(pod), HTTP: c.link.http})
}

// pods returns the target's pods, rotated to start with the preferred one.
func (c *caller) pods() []string {
	i := max(0, slices.Index(c.target.Pods, c.link.first()))
	return slices.Concat(c.target.Pods[i:], c.target.Pods[:i])
}
