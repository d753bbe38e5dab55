package pglog

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
)

var (
	_ stream.LeaderConfirmer = (*publisher)(nil)
	_ stream.Polled          = history{}
)

// ConfirmLeader implements stream.LeaderConfirmer. Each broker has its own tailer, so another broker may have served
// records that this one has not read yet. ConfirmLeader waits until the tailer reaches the database's current end.
func (p *publisher) ConfirmLeader(ctx context.Context) error {
	l := p.l
	ctx, cancel := context.WithTimeout(ctx, l.db.cfg.StatementTimeout)
	defer cancel()
	end, err := l.readEnd(ctx)
	if err == nil {
		err = l.awaitMark(ctx, end)
	}
	return notCurrentError(err)
}

// notCurrentError returns the client's error for a failure to reach the stream's end, or nil if err is nil.
func notCurrentError(err error) error {
	if err == nil {
		return nil
	}
	return &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: stream.ReasonNotReady,
		Message: "the broker cannot read the stream's newest records from the database", Err: err,
	}
}

// tailRead is one read of the tailer.
type tailRead struct {
	done chan struct{}
	err  error // valid once done is closed
}

func newTailRead() *tailRead { return &tailRead{done: make(chan struct{})} }

// Refresh implements stream.Polled. Concurrent callers share the tailer's next read.
func (h history) Refresh(ctx context.Context) error {
	read := h.l.nextRead.Load()
	h.l.wake()
	select {
	case <-read.done:
		if errors.Is(read.err, ErrNoStream) { // a dropped stream has no further records
			return nil
		}
		if read.err != nil {
			return notCurrentError(read.err)
		}
		return notCurrentError(h.l.awaitMark(ctx, h.RecordsEnd()))
	case <-h.l.tailerDone:
		return notCurrentError(stream.ErrClosed)
	case <-ctx.Done():
		return notCurrentError(context.Cause(ctx))
	}
}

// readEnd returns the stream's next offset in the database.
func (l *Log) readEnd(ctx context.Context) (uint64, error) {
	if err := l.writeError(); err != nil { // the tailer cannot advance either
		return 0, err
	}
	p, err := l.db.borrowPool()
	if err != nil {
		return 0, err
	}
	defer p.release()
	if err := p.history.acquire(ctx); err != nil {
		return 0, err
	}
	defer p.history.release()
	pg, err := p.read(ctx, l.cfg.Stream, 0, 0, 1, 1, 0)
	if err != nil {
		return 0, l.handleReadError(ctx, err)
	}
	return pg.next, nil
}

// markWaker is a stream.Waker that signals a channel.
type markWaker chan struct{}

func (w markWaker) Wake() { sleep.Wake(w) }

// awaitMark wakes the tailer and waits until the shard's committed mark reaches an offset.
func (l *Log) awaitMark(ctx context.Context, offset uint64) error {
	s, advanced := l.Shard(), make(markWaker, 1)
	if s.Mark() >= offset {
		return nil
	}
	s.Watch(advanced)
	defer s.Unwatch(advanced)
	for l.wake(); s.Mark() < offset; {
		select {
		case <-advanced:
		case <-l.tailerDone:
			return ErrClosed
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
