package broker

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// databaseWait is how long somebody who makes a stream waits for its database.
const databaseWait = 5 * time.Second

// databaseShard is the shard of a stream that is kept in PostgreSQL. It is a stream.Place
// that is here once the database was reached.
type databaseShard struct {
	entry catalog.Entry // that it was opened with
	log   *pglog.Log
	open  atomic.Pointer[openShard] // nil: the database was not reached yet
}

var _ stream.Place = (*databaseShard)(nil)

// openDatabase begins to serve a stream; opened, which may be nil, is called once it is.
func (o *opener) openDatabase(e *catalog.Entry, opened func()) (*databaseShard, error) {
	path, err := o.dsnPath(&e.Spec)
	if err != nil {
		return nil, fmt.Errorf("broker: stream %s: %w", e.Spec.Name, err)
	}
	d := &databaseShard{entry: *e}
	h := &health{log: o.log.With(slog.String("stream", e.Spec.Name.String()), slog.Int("shard", 0)), m: o.metrics}
	made := make(chan struct{})
	d.log = o.databases.Open(pglog.StreamConfig{
		DSNFile: path, Stream: e.Spec.Database.Stream, First: e.FirstOffsets[0], Shard: o.shardConfig(e, 0, false, h),
		MaxBytes: e.Spec.Retention.MaxBytes, MaxAge: e.Spec.Retention.MaxAge,
		Opened: func() {
			<-made // it may have been quick
			s := d.log.Shard()
			d.open.Store(&openShard{Shard: s, health: h, openedAt: s.Mark(), database: d})
			if opened != nil {
				opened()
			}
		},
	})
	close(made)
	return d, nil
}

// openInDatabase serves a stream of a broker that is alone.
func (o *opener) openInDatabase(e *catalog.Entry) *served {
	d, err := o.openDatabase(e, nil)
	if err != nil {
		return unavailable(e, databaseProblem(err, time.Now()), &stream.Error{
			Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: "not_ready", Message: "the stream's database cannot be opened", Err: err,
		})
	}
	return &served{
		entry: *e, database: d, find: func(int) *openShard { return d.open.Load() },
		stream: stream.NewStream(nameOf(e.Spec.Name), e.Incarnation, stream.Postgres, e.Spec.Routing, []stream.Place{d}),
	}
}

// Here implements stream.Place.
func (d *databaseShard) Here() (*stream.Shard, *stream.Elsewhere) {
	if k := d.open.Load(); k != nil {
		return k.Shard, nil
	}
	return nil, &stream.Elsewhere{Reason: stream.ReasonNotReady}
}

// Publish implements stream.Place.
func (d *databaseShard) Publish(p *stream.Publish) {
	if k := d.open.Load(); k != nil {
		k.Publish(p)
		return
	}
	p.Done(stream.Result{Err: &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: stream.ReasonNotReady,
		Message: "not connected to the stream's database yet; nothing was written",
	}})
}

// Generation implements stream.Place.
func (d *databaseShard) Generation() uint64 { return 0 }

// await waits for the database, for a while: it goes on by itself.
func (d *databaseShard) await(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, databaseWait)
	defer cancel()
	select {
	case <-d.log.Opened():
	case <-ctx.Done():
	}
}

// toClose is the shard, if it is open; it is not opened any more.
func (d *databaseShard) toClose() []openShard {
	d.log.Stop()
	if k := d.open.Load(); k != nil {
		return []openShard{*k}
	}
	_ = d.log.Close() // it never fails
	return nil
}

// endAt is where the stream ends that is being deleted.
func (d *databaseShard) endAt() uint64 {
	ctx, cancel := context.WithTimeout(context.Background(), databaseWait)
	defer cancel()
	return d.log.EndAt(ctx)
}

// problem is what an operator should look at; nil: nothing.
func (d *databaseShard) problem() *problem {
	err, since := d.log.Trouble()
	if err == nil {
		return nil
	}
	return databaseProblem(err, since)
}

func databaseProblem(err error, since time.Time) *problem {
	return &problem{
		kind: metrics.ProblemDatabase, err: err,
		what: "the database has been unavailable since " + since.UTC().Format(time.RFC3339) + ", subscriptions are paused and publishes are rejected",
		do:   "see docs/guides/postgres.md for this error; the stream resumes automatically once the cause is fixed",
	}
}
