//go:build scaling

package scaling

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// retriesTimeout limits the wait for the records that must fail. A group that blocks never delivers all of them.
const retriesTimeout = 90 * time.Second

// createQueue creates a stream for each size.
func createQueue(e *env) {
	testkit.Must(e.t, e.create(numbered("jobs", e.size), admin.StreamSpec{Durability: "Durable"}))
}

// job publishes a record, and waits until a worker reports on done that it has handled the record.
func job(e *env, done <-chan struct{}) operation {
	c := e.dial()
	return func(ctx context.Context) error {
		if _, err := c.Publish(ctx, numbered("jobs", e.size), client.Message{Payload: payload}); err != nil {
			return err
		}
		_, err := await(ctx, done)
		return err
	}
}

func signal(ctx context.Context, c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	case <-ctx.Done():
	}
}

// jobWithWaitingWorkers gives each worker its own connection.
func jobWithWaitingWorkers(e *env) operation {
	ready, done := make(chan struct{}, e.size), make(chan struct{})
	for range e.size {
		c := e.dial()
		e.background(func(ctx context.Context) error {
			cfg := client.ConsumeConfig{OnReady: func(uint32) { signal(ctx, ready) }}
			return c.Consume(ctx, numbered("jobs", e.size), "workers", cfg, func(context.Context, client.Delivery) error {
				signal(ctx, done)
				return nil
			})
		})
	}
	for range e.size {
		_, err := await(e.ctx, ready)
		testkit.Must(e.t, err)
	}
	return job(e, done)
}

// jobBesideRetries lets the records without a payload fail.
func jobBesideRetries(e *env) operation {
	c, s := e.dial(), numbered("jobs", e.size)
	failed, done := make(chan struct{}, e.size), make(chan struct{})
	testkit.Must(e.t, publish(e.ctx, c, s, e.size, func(int) client.Message { return client.Message{} }))
	e.background(func(ctx context.Context) error {
		return c.Consume(ctx, s, "workers", client.ConsumeConfig{RetryDelay: time.Hour}, func(_ context.Context, d client.Delivery) error {
			if len(d.Payload) == 0 {
				signal(ctx, failed)
				return errors.New("the job fails")
			}
			signal(ctx, done)
			return nil
		})
	})
	ctx, cancel := context.WithTimeout(e.ctx, retriesTimeout)
	defer cancel()
	for n := range e.size {
		if _, err := await(ctx, failed); err != nil {
			e.t.Fatalf("deliver the failing records: got %d, want %d", n, e.size)
		}
	}
	op := job(e, done)
	if err := op(ctx); err != nil {
		e.t.Fatalf("handle a job beside %d retries: got %v, want no error", e.size, err)
	}
	return op
}
