package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/keymodel"
)

const (
	retryPause = 500 * time.Millisecond
	// hurriedTurns is the number of turns without a pause that span an addition of shards.
	hurriedTurns = 6
)

// keyWriter publishes the records of some keys. Each turn uses another client, protocol or broker.
type keyWriter struct {
	g          *growth
	rand       *rand.Rand
	keys       []string
	publishers []*client.Publisher
	originals  []original

	turns chan struct{} // turns to take without a pause; closed to stop after them
	done  atomic.Bool
}

// original is an acknowledged record with a message ID.
type original struct {
	record keymodel.Record
	offset uint64
}

func (g *growth) startWriters() {
	for keys := range slices.Chunk(g.keys, len(g.keys)/2) {
		w := &keyWriter{g: g, rand: g.fork(), keys: keys, turns: make(chan struct{}, hurriedTurns)}
		for range 2 {
			p, err := pick(g.run, g.clients...).NewPublisher(clientName(growingStream), client.PublisherConfig{Idempotent: true, MaxBatchRecords: pick(g.run, 1, 3)})
			testkit.Must(g.t, err)
			w.publishers = append(w.publishers, p)
		}
		g.writers = append(g.writers, w)
		w.hurry()
		g.load.writers.Go(func() { w.run(g.load.writers.ctx) })
	}
}

// stopWriters waits until every record is acknowledged.
func (g *growth) stopWriters() {
	for _, w := range g.writers {
		close(w.turns)
	}
	g.within(syncLimit, "every publish is acknowledged", func(context.Context) error {
		if slices.ContainsFunc(g.writers, func(w *keyWriter) bool { return !w.done.Load() }) {
			return errors.New("a writer is still waiting")
		}
		return nil
	})
}

func (w *keyWriter) hurry() {
	for range hurriedTurns - len(w.turns) {
		w.turns <- struct{}{}
	}
}

func (w *keyWriter) run(ctx context.Context) {
	defer w.done.Store(true)
	for open := true; open && ctx.Err() == nil; {
		switch draw := w.rand.IntN(6); {
		case draw < 2:
			w.pipeline(ctx)
		case draw == 2 && len(w.originals) > 0:
			w.repeat(ctx)
		default:
			w.append(ctx, oneOf(w.rand, w.keys))
		}
		select {
		case _, open = <-w.turns:
		case <-time.After(time.Duration(w.rand.Int64N(int64(2 * time.Second)))):
		}
	}
}

// pipeline has several records in flight. If they have message IDs, one is a duplicate.
func (w *keyWriter) pipeline(ctx context.Context) {
	p, withIDs := oneOf(w.rand, w.publishers), w.rand.IntN(3) == 0
	var err error
	for i := range 2 + w.rand.IntN(6) {
		var m client.Message
		if withIDs && i == 1 && len(w.originals) > 0 {
			m = oneOf(w.rand, w.originals).record.Message()
		} else {
			m = w.g.model.Append(oneOf(w.rand, w.keys)).Message()
		}
		if withIDs {
			m.ID = string(m.Payload)
		}
		_, failure := p.Publish(ctx, m)
		err = errors.Join(err, failure)
		time.Sleep(time.Duration(w.rand.IntN(2)) * 400 * time.Microsecond)
	}
	if err = errors.Join(err, p.Flush(ctx)); err != nil && (ctx.Err() == nil || p.RetryCause() != nil) {
		w.g.t.Errorf("%s idempotent publisher of %v: %v; retrying after %v", timestamp(), w.keys, err, p.RetryCause())
	}
}

func (w *keyWriter) append(ctx context.Context, key string) {
	record := w.g.model.Append(key)
	if receipt, ok := w.publish(ctx, record); ok {
		w.originals = append(w.originals, original{record, receipt.Offset})
	}
}

func (w *keyWriter) repeat(ctx context.Context) {
	o := oneOf(w.rand, w.originals)
	if receipt, ok := w.publish(ctx, o.record); ok && (!receipt.Duplicate || receipt.Offset != o.offset) {
		w.g.t.Errorf("%s publish %s again: got %+v, want a duplicate of offset %d", timestamp(), o.record, receipt, o.offset)
	}
}

// publish sends a record with its message ID until it is acknowledged. An abandoned attempt can still be in flight.
func (w *keyWriter) publish(ctx context.Context, record keymodel.Record) (receipt client.Receipt, ok bool) {
	limited, cancel := context.WithTimeout(ctx, 2*syncLimit)
	defer cancel()
	err := testkit.Poll(limited, retryPause, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, oneOf(w.rand, []time.Duration{100 * time.Millisecond, 2 * time.Second}))
		defer cancel()
		if m := record.Message(); w.rand.IntN(3) == 0 {
			m.ID = record.String()
			receipt, err = oneOf(w.rand, w.g.clients).Publish(ctx, clientName(growingStream), m)
		} else {
			receipt, err = oneOf(w.rand, w.g.endpoints).Publish(ctx, record, w.rand.Uint32N(2)*w.g.initial)
		}
		if err != nil && !keymodel.IsTransient(err) {
			w.g.t.Errorf("%s publish %s: got %v, want success or a retryable error", timestamp(), record, err)
		}
		return err
	})
	if err != nil {
		w.g.t.Errorf("%s publish %s: %v", timestamp(), record, err)
	}
	return receipt, err == nil
}

// finish repeats old message IDs, and then gives each key a last record, before which every feed would see a duplicate.
func (w *keyWriter) finish(ctx context.Context) {
	for range min(len(w.originals), 4) {
		w.repeat(ctx)
	}
	for _, key := range w.keys {
		w.append(ctx, key)
	}
}
