package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/testkit"
)

func storedPayloads(t *testing.T, d *database) []string {
	t.Helper()
	rows, err := d.connect().Query(bounded(t), "SELECT convert_from(payload, 'UTF8') FROM felix.records ORDER BY log_offset")
	testkit.Must(t, err)
	payloads, err := pgx.CollectRows(rows, pgx.RowTo[string])
	testkit.Must(t, err)
	return payloads
}

// workload runs publishers and subscribers, and records their results.
type workload struct {
	tasks    sync.WaitGroup
	progress []*atomic.Int64 // successes of each publisher and subscriber

	mu        sync.Mutex
	acked     map[string]uint64
	rejected  []string
	delivered [2][]string
}

// repeat calls step until ctx ends.
func (w *workload) repeat(ctx context.Context, step func(i int) (ok bool)) {
	successes := new(atomic.Int64)
	w.progress = append(w.progress, successes)
	w.tasks.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			if step(i) {
				successes.Add(1)
			} else if sleep.For(ctx, 100*time.Millisecond) != nil {
				return
			}
		}
	})
}

func (w *workload) publish(ctx context.Context, name string, send func(payload string) (uint64, error)) {
	w.repeat(ctx, func(i int) bool {
		time.Sleep(5 * time.Millisecond)
		payload := fmt.Sprint(name, "/", i)
		offset, err := send(payload)
		w.mu.Lock()
		defer w.mu.Unlock()
		if err == nil {
			w.acked[payload] = offset
		} else if errors.Is(err, client.ErrRetryable) && !errors.Is(err, client.ErrOutcomeUnknown) {
			w.rejected = append(w.rejected, payload)
		}
		return err == nil
	})
}

func (w *workload) awaitProgress(t *testing.T) {
	t.Helper()
	for i, n := range w.progress {
		want := n.Load() + 3
		testkit.Eventually(t, fmt.Sprint("progress of client ", i), func() bool { return n.Load() >= want })
	}
}

// One broker lists both hosts in its DSN. The other uses PgBouncer, whose server address moves to the new primary.
func TestSynchronousFailoversLoseNothing(t *testing.T) {
	t.Parallel()
	primary, standby := synchronousPair(t)
	hosts, endpoint := []*proxy{startProxy(t, primary.host()), startProxy(t, standby.host())}, startProxy(t, primary.host())
	direct := primary.dsnAt(hosts...) + "&target_session_attrs=read-write"
	pooled := startPgBouncerFor(t, primary.dsnAt(endpoint), "transaction") + "&default_query_exec_mode=exec"

	w := &workload{acked: map[string]uint64{}}
	defer w.tasks.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	publishing, stopPublishing := context.WithCancel(ctx)
	defer stopPublishing()
	var brokers []*testBroker
	var pauseSQL sync.RWMutex
	for i, dsn := range []string{direct, pooled} {
		d := &database{t: t, file: filepath.Join(t.TempDir(), "dsn")}
		d.write(dsn + shortConnect)
		b := startBroker(t, shortStatements, polls(300*time.Millisecond))
		b.create(d)
		brokers = append(brokers, b)
		sub := b.subscribe(client.Earliest())
		w.repeat(ctx, func(int) bool {
			e, err := sub.Next(ctx)
			w.mu.Lock()
			defer w.mu.Unlock()
			if err == nil {
				w.delivered[i] = append(w.delivered[i], string(e.Payload))
			} else if ctx.Err() == nil {
				t.Errorf("subscriber %d: %v", i, err)
				stop()
			}
			return err == nil
		})
		w.publish(publishing, fmt.Sprint("plain", i), b.publish)
		p, err := b.client.NewPublisher(ordersStream, client.PublisherConfig{Idempotent: true})
		testkit.Must(t, err)
		w.publish(publishing, fmt.Sprint("idempotent", i), func(payload string) (uint64, error) {
			pending, err := p.Publish(ctx, client.Message{Payload: []byte(payload)})
			if err != nil {
				return 0, err
			}
			r, err := pending.Wait(ctx)
			return r.Offset, err
		})
		c := connect(t, dsn)
		t.Cleanup(func() { _ = c.Close(context.Background()) })
		w.publish(publishing, fmt.Sprint("sql", i), func(payload string) (offset uint64, err error) {
			pauseSQL.RLock()
			defer pauseSQL.RUnlock()
			if c.IsClosed() {
				next, err := pgx.Connect(ctx, dsn)
				if err != nil {
					return 0, err
				}
				c = next
			}
			err = c.QueryRow(ctx, "SELECT felix.append($1, $2)", orders, []byte(payload)).Scan(&offset)
			return offset, err
		})
	}

	w.awaitProgress(t)
	rounds := testkit.Cases(1, 20)
	for round := range rounds {
		switch round % 3 {
		case 0: // the primary crashes while a broker's commit is overdue
			func() {
				pauseSQL.Lock()
				defer pauseSQL.Unlock()
				testkit.Must(t, standby.server.Kill())
				testkit.Eventually(t, "an overdue commit", func() bool {
					return strings.Contains(brokers[0].readinessMessage()+brokers[1].readinessMessage(), "synchronous standby")
				})
			}()
			for _, b := range brokers {
				testkit.Must(t, b.subscribe(client.Latest()).Close()) // makes the broker read every visible record
			}
			testkit.Must(t, primary.server.Kill())
			testkit.Must(t, standby.server.Run(bounded(t)))
		case 1:
			testkit.Must(t, primary.server.Kill())
		case 2:
			testkit.Must(t, primary.server.Stop())
		}
		testkit.Must(t, os.RemoveAll(primary.server.Dir()))
		exec(t, standby.connect(), "SELECT pg_promote()")
		endpoint.to.Store(new(standby.host()))
		primary, standby = standby, replicaOf(t, standby)
		hosts[round%2].to.Store(new(standby.host()))
		w.awaitProgress(t)
	}

	stopPublishing()
	last := appendTo(t, primary.connect(), "last")
	testkit.Eventually(t, "subscribers reach the end", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return min(len(w.delivered[0]), len(w.delivered[1])) > int(last)
	})
	stop()
	w.tasks.Wait()
	stored := storedPayloads(t, primary)
	w.verify(t, stored)
	t.Logf("%d failovers: %d records stored, %d acknowledged, %d rejected", rounds, len(stored), len(w.acked), len(w.rejected))
}

func (w *workload) verify(t *testing.T, stored []string) {
	t.Helper()
	offsets := map[string]uint64{}
	for offset, payload := range stored {
		if first, ok := offsets[payload]; ok {
			t.Errorf("%q is stored at offsets %d and %d, want one", payload, first, offset)
		}
		offsets[payload] = uint64(offset)
	}
	for payload, want := range w.acked {
		if got, ok := offsets[payload]; !ok || got != want {
			t.Errorf("acknowledged record %q: got offset %d (stored: %t), want %d", payload, got, ok, want)
		}
	}
	for _, payload := range w.rejected {
		if _, ok := offsets[payload]; ok {
			t.Errorf("%q is stored, but its error reported that nothing was written", payload)
		}
	}
	for i, got := range w.delivered {
		if want := stored[:min(len(got), len(stored))]; !slices.Equal(got, want) {
			t.Errorf("subscriber %d: got %q, want %q", i, got, want)
		}
	}
}
