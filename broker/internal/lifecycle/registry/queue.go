package registry

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"felix.dev/felix/broker/catalog"
)

const (
	maxWorkers = 32

	// A failed reconcile is retried after retryInterval, or after slowRetryInterval beyond fastRetries failures.
	retryInterval     = time.Second
	slowRetryInterval = 5 * time.Second
	fastRetries       = 30
)

// queue runs reconciles. It holds at most one pending task for each name.
type queue struct {
	run   func(catalog.Name) error
	tasks sync.WaitGroup

	mu      sync.Mutex
	items   map[catalog.Name]*item // names that are pending, running or due for a retry
	ready   []catalog.Name         // names with a pending task and no running task, oldest first
	workers int
	closed  bool
}

type item struct {
	pending, running *task
	failures         int
	retry            *time.Timer
}

// task is one scheduled reconcile of a stream, whose result callers can wait for.
type task struct {
	done chan struct{}
	err  error // result of the reconcile; set before the done channel is closed
}

func (t *task) finish(err error) {
	t.err = err
	close(t.done)
}

// wait blocks until the task finishes. It returns an error only if ctx ends first.
func (t *task) wait(ctx context.Context) error {
	select {
	case <-t.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("broker: wait for the catalog change to take effect: %w", context.Cause(ctx))
	}
}

func newQueue(run func(catalog.Name) error) *queue {
	return &queue{run: run, items: make(map[catalog.Name]*item)}
}

// add schedules a reconcile of name. The returned task starts after the call, so it sees every earlier change.
func (q *queue) add(name catalog.Name) *task {
	t := &task{done: make(chan struct{})}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		t.finish(ErrClosed)
		return t
	}
	it := q.items[name]
	if it == nil {
		it = &item{}
		q.items[name] = it
	}
	if it.pending != nil {
		return it.pending
	}
	if it.retry != nil {
		it.retry.Stop()
	}
	it.pending = t
	if it.running == nil {
		q.ready = append(q.ready, name)
		if q.workers < maxWorkers {
			q.workers++
			q.tasks.Go(q.work)
		}
	}
	return t
}

func (q *queue) work() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.ready) > 0 && !q.closed {
		name := q.ready[0]
		q.ready = q.ready[1:]
		it := q.items[name]
		it.running, it.pending = it.pending, nil
		q.mu.Unlock()
		err := q.run(name)
		q.mu.Lock()
		it.running.finish(err)
		it.running = nil
		switch {
		case it.pending != nil:
			q.ready = append(q.ready, name)
		case err == nil || q.closed:
			delete(q.items, name)
		default:
			delay := retryInterval
			if it.failures++; it.failures > fastRetries {
				delay = slowRetryInterval
			}
			it.retry = time.AfterFunc(delay, func() { q.add(name) })
		}
	}
	q.workers--
}

// outstanding returns the newest unfinished task of each name.
func (q *queue) outstanding() (tasks []*task) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, it := range q.items {
		if t := cmp.Or(it.pending, it.running); t != nil {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// close fails the pending tasks and waits for the running ones.
func (q *queue) close() {
	q.mu.Lock()
	q.closed = true
	for _, it := range q.items {
		if it.retry != nil {
			it.retry.Stop()
		}
		if it.pending != nil {
			it.pending.finish(ErrClosed)
			it.pending = nil
		}
	}
	q.mu.Unlock()
	q.tasks.Wait()
}
