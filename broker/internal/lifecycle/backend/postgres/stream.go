package postgres

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// leaderSealWait is how long other brokers wait for the metadata leader to report a deleted stream's final offset.
// After that, they query the database themselves.
const leaderSealWait = 5 * time.Second

// standbyCheckTimeout limits what an unresponsive database adds to the duration of a deletion.
const standbyCheckTimeout = 2 * time.Second

// errAwaitingLeaderSeal causes the reconciler to call Seal again.
var errAwaitingLeaderSeal = errors.New("waiting for the metadata leader to report the stream's final offset")

type databaseStream struct {
	*Backend

	shard    atomic.Pointer[shard]
	problem  atomic.Pointer[backend.Problem] // reason that the shard could not be opened; valid while shard is nil
	spec     catalog.StreamSpec              // the settings in effect
	standby  bool                            // the role in effect
	sealedAt time.Time                       // time of the first call to Seal; zero before it
	ends     []catalog.ShardEnd              // final offset; nil until Seal has queried the database
}

// Configure implements backend.Stream.
func (s *databaseStream) Configure(ctx context.Context, e *catalog.Entry) error {
	var counts backend.Counts
	if d := s.shard.Load(); d != nil {
		if e.Deleting || s.sealedAt.IsZero() && s.spec == e.Spec && s.standby == e.Mirror.Standby {
			return nil
		}
		if s.sealedAt.IsZero() {
			err := d.Configure(s.settings(e))
			if err == nil {
				s.spec, s.standby = e.Spec, e.Mirror.Standby
			}
			return err
		}
		// The shard was sealed, but the deletion was cancelled. Close the shard and open it again.
		s.shard.Store(nil)
		s.Env.Routes.Notify()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), backend.OperationTimeout)
		defer cancel()
		if err := d.release(ctx, stream.EndShutdown); err != nil {
			s.Env.Log.Warn("failed to close shard", slog.String("stream", e.Spec.Name.String()), slog.Any("error", err))
		}
		if k := d.opened.Load(); k != nil {
			counts = k.Counts()
		}
	}
	d, err := s.connect(e, counts)
	if err != nil {
		if s.problem.CompareAndSwap(nil, databaseProblem(err, time.Now())) {
			s.Env.Log.Error("shard cannot be served", slog.String("stream", e.Spec.Name.String()), slog.Int("shard", 0), slog.Any("error", err))
		}
		return backend.NotReady("the stream's database cannot be opened", err)
	}
	s.spec, s.standby, s.sealedAt, s.ends = e.Spec, e.Mirror.Standby, time.Time{}, nil
	s.shard.Store(d)
	return nil
}

// Status implements backend.Stream.
func (s *databaseStream) Status(int) backend.Status {
	notReady := route.State{Reason: stream.ReasonNotReady}
	d := s.shard.Load()
	if d == nil {
		return backend.Status{Problem: s.problem.Load(), Route: notReady}
	}
	if k := d.opened.Load(); k != nil {
		return backend.Status{Shard: k, Handle: d, Route: route.State{Local: k.Shard}}
	}
	return backend.Status{Problem: d.Problem(), Handle: d, Route: notReady}
}

// CheckDelete implements backend.DeleteChecker. If Seal cannot commit, a recreated stream skips what applications have
// appended in between. A database that does not respond may be gone permanently, so it does not prevent the deletion.
func (s *databaseStream) CheckDelete(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, standbyCheckTimeout)
	defer cancel()
	if d := s.shard.Load(); d != nil && d.AwaitsStandby(ctx) {
		return &stream.Error{
			Code: wire.CodeShardUnavailable, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: stream.ReasonNotReady,
			Message: "the stream was not deleted, because its database cannot finish commits; try again when the synchronous standby is back",
		}
	}
	return nil
}

// Seal implements backend.Stream. Each query for the final offset consumes an offset in the database. In a cluster,
// other brokers therefore query only if the metadata leader has not reported the offset within leaderSealWait.
func (s *databaseStream) Seal(ctx context.Context, e *catalog.Entry) ([]catalog.ShardEnd, error) {
	d := s.shard.Load()
	switch {
	case d == nil && e.Places != nil: // in a cluster, another broker can report the final offset
		return nil, nil
	case d == nil:
		return []catalog.ShardEnd{{End: backend.UnknownEnd(e, 0)}}, nil
	}
	if s.sealedAt.IsZero() {
		s.sealedAt, s.standby = time.Now(), e.Mirror.Standby
	}
	drain, cancelDrain := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancelDrain()
	if err := d.drain(drain, stream.EndDeleted); err != nil {
		s.Env.Log.Warn("failed to close shard before deletion", slog.String("stream", e.Spec.Name.String()), slog.Any("error", err))
	}
	if s.ends != nil {
		return s.ends, nil
	}
	if leads := s.Env.LeadsMetadata; leads != nil && !leads() && time.Since(s.sealedAt) < leaderSealWait {
		return nil, errAwaitingLeaderSeal
	}
	query, cancel := context.WithTimeout(context.WithoutCancel(ctx), backend.OperationTimeout)
	defer cancel()
	s.ends = []catalog.ShardEnd{{End: d.EndAt(query)}}
	return s.ends, nil
}

// Delete implements backend.Stream. The records stay in the database.
func (s *databaseStream) Delete(ctx context.Context) error {
	if d := s.shard.Load(); d != nil {
		d.Stop()
		query, cancel := context.WithTimeout(context.WithoutCancel(ctx), backend.OperationTimeout)
		defer cancel()
		if !s.standby { // the source can use the same rows
			d.DeleteState(query)
		}
		return d.release(ctx, stream.EndDeleted)
	}
	return nil
}

// Drain implements backend.Stream.
func (s *databaseStream) Drain(ctx context.Context) error {
	if d := s.shard.Load(); d != nil {
		return d.drain(ctx, stream.EndShutdown)
	}
	return nil
}

// Close implements backend.Stream.
func (s *databaseStream) Close() error {
	if d := s.shard.Load(); d != nil {
		return d.Close()
	}
	return nil
}
