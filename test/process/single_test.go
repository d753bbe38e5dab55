//go:build chaos

package process

import (
	"fmt"
	"math/rand/v2"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/history"
)

// logf logs with a timestamp.
func (w *workload) logf(format string, args ...any) {
	w.t.Helper()
	w.t.Logf("%s %s", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// inflight is a publish in flight.
type inflight struct {
	note    history.Published
	pending *client.Pending
}

// awaitProgress waits until every publisher has received a new acknowledgement.
func (w *workload) awaitProgress() {
	w.t.Helper()
	w.mu.Lock()
	acks := w.acks
	w.mu.Unlock()
	seen := make([]int, len(acks))
	for i, a := range acks {
		seen[i] = a.get()
	}
	var last any
	w.c.poll("every publisher is acknowledged again", 5*time.Millisecond, func() bool {
		for i, a := range acks {
			if a.get() == seen[i] {
				last = fmt.Sprintf("publisher %d has %d acknowledgements", i, seen[i])
				return w.ctx.Err() != nil
			}
		}
		return true
	}, &last)
	w.check()
}

// runFor lets the workload run for a random duration.
func (w *workload) runFor(rng *rand.Rand, least, most time.Duration) {
	w.t.Helper()
	timer := time.NewTimer(least + time.Duration(rng.Int64N(int64(most-least)+1)))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-w.ctx.Done():
	}
	w.check()
}

// source registers a source on a stream's first shard, for publishes that the test records individually.
func (w *workload) source(stream string) uint32 {
	return w.rec.Source(history.Source{Shard: history.Shard{Stream: stream}, Unordered: true})
}

// begin publishes one record of a source.
func (w *workload) begin(p *client.Publisher, source uint32, number uint64) inflight {
	w.t.Helper()
	id := history.ID{Source: source, Number: number}
	u := inflight{note: w.rec.Publish(id)}
	var err error
	if u.pending, err = p.Publish(w.ctx, client.Message{Payload: id.Payload(history.Head)}); err != nil {
		u.note.Refused()
		w.t.Fatal(err)
	}
	return u
}

// settle records the result of a publish.
func (w *workload) settle(u inflight, r client.Receipt, err error) {
	w.recordOutcome(u, r, err, &flow{}, &ackCounter{})
}

// burst starts a publisher. stop ends it and waits for its publishes in flight.
func (w *workload) burst(f flow, rng *rand.Rand) (stop func()) {
	w.t.Helper()
	f.until = make(chan struct{})
	w.publish(f, rng)
	w.mu.Lock()
	mine := w.acks[len(w.acks)-1]
	w.mu.Unlock()
	return func() {
		w.mu.Lock()
		for i, a := range w.acks {
			if a == mine { // awaitProgress must not wait for a stopped publisher
				w.acks = append(w.acks[:i:i], w.acks[i+1:]...)
				break
			}
		}
		w.mu.Unlock()
		close(f.until)
		mine.over.Wait()
	}
}
