package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/backoff"
)

// Subscription reads one shard of a stream in order. Next, NextBatch and NextFrames return an error if called
// concurrently. The other methods are safe for concurrent use.
//
// Read-ahead is limited to one buffer plus the receive window, Config.StreamWindow. A stalled subscription does not
// block others on the same connection.
type Subscription struct {
	zoneProbeDelay atomic.Int64 // the latest interval of probeZone, in nanoseconds

	client      *Client
	target      subscribeTarget
	cfg         SubscribeConfig
	startOffset uint64
	liveOffset  uint64
	firstOffset uint64
	hasOffsets  bool
	created     time.Time

	// lifetime is cancelled by Close. It is independent of any caller's context.
	lifetime context.Context
	cancel   context.CancelFunc
	position atomic.Uint64
	horizon  atomic.Uint64
	busy     atomic.Bool // a read call is in progress

	acceptedHorizon Horizon // used for reconnects; ahead of horizon after SkipLost has passed expired tombstones

	incarnation atomic.Pointer[string]
	sealed      atomic.Pointer[wire.ShardSealed]

	mu sync.Mutex
	// attached is the current event stream, or nil if there is none. Guarded by mu.
	attached *attachment
	// watch interrupts a blocked read when the caller's context ends. Guarded by mu.
	watch contextWatch

	// Only the reading goroutine uses the remaining fields.

	current      *attachment // copy of attached that needs no lock; nil between event streams
	dec          decoder
	events       []Event // events[cursor:] are decoded but not yet returned
	frames       []Frame // the last result of NextFrames
	cursor       int
	historyEnd   uint64 // where a merge of stored records ends: liveOffset, or less in a recreated stream
	pace         roundPace
	retry        *backoff.Backoff
	interruption *interruption // state of the resume in progress; nil while there is an event stream
	finalErr     error         // the error that ended the subscription; every later read returns it
}

// maxBatchEvents limits the events that NextBatch returns, and thus the size of the events slice.
const maxBatchEvents = 1024

// Next blocks until an event is available and returns it. The caller owns the payload. Next returns io.EOF if the
// broker ended the subscription permanently, for example because the stream was deleted. After a context error the
// subscription remains usable. Any other read error ends it.
func (s *Subscription) Next(ctx context.Context) (Event, error) {
	if !s.busy.CompareAndSwap(false, true) {
		return Event{}, errBusy
	}
	defer s.busy.Store(false)
	if err := s.awaitEvents(ctx); err != nil {
		return Event{}, err
	}
	e := s.events[s.cursor]
	s.cursor++
	e.Payload = append(make([]byte, 0, len(e.Payload)), e.Payload...)
	s.advancePosition(&e)
	return e, nil
}

// NextBatch blocks until events are available and returns up to 1024 of them, with no copy or allocation per event.
// The slice and the payloads are valid until the next call to Next or NextBatch. It returns the same errors as
// Next.
func (s *Subscription) NextBatch(ctx context.Context) ([]Event, error) {
	if !s.busy.CompareAndSwap(false, true) {
		return nil, errBusy
	}
	defer s.busy.Store(false)
	if err := s.awaitEvents(ctx); err != nil {
		return nil, err
	}
	batch := s.events[s.cursor:]
	s.cursor = len(s.events)
	s.advancePosition(&batch[len(batch)-1])
	return batch, nil
}

var errBusy = errors.New("felix: Next or NextBatch is already running in another goroutine")

func (s *Subscription) advancePosition(last *Event) {
	if last.HasOffset {
		s.position.Store(last.Offset + 1)
	}
}

// awaitEvents blocks until events[cursor] exists. It resumes the subscription if necessary.
func (s *Subscription) awaitEvents(ctx context.Context) error {
	return s.awaitRecords(ctx, false)
}

// awaitRecords implements awaitEvents. If storedOnly is set, it returns errHistoryEnded instead of waiting for new
// records or for a removed shard.
func (s *Subscription) awaitRecords(ctx context.Context, storedOnly bool) error {
	if s.cursor < len(s.events) {
		return s.checkOpen(ctx)
	}
	s.events, s.cursor = s.events[:0], 0
	for {
		if err := s.checkOpen(ctx); err != nil {
			return err
		}
		if s.current == nil {
			if storedOnly && s.interruption.shardRemoved {
				return errHistoryEnded
			}
			if err := s.resume(ctx); err != nil {
				return err
			}
			continue
		}
		var end *streamEnd
		var err error
		s.events, end, err = s.dec.decode(s.events, s.current.Frames, maxBatchEvents, s.reportGap)
		if len(s.events) == 0 {
			s.adoptPosition(end)
		}
		switch {
		case len(s.events) > 0:
			// Return the events first. If err is set, the malformed frame stays in the buffer and the next call reports
			// it.
			s.received()
			return nil
		case err != nil:
			return s.finish(err)
		case end != nil:
			s.handleEnd(end)
		case s.dec.roundEnded:
			s.endRound(ctx)
		case storedOnly && s.Position() >= s.historyEnd:
			return errHistoryEnded
		default:
			if err := s.fill(ctx); err != nil {
				return err
			}
		}
	}
}

func (s *Subscription) checkOpen(ctx context.Context) error {
	if s.isClosed() {
		return ErrClosed
	}
	if s.finalErr != nil {
		return s.finalErr
	}
	return ctx.Err()
}

// fill reads from the event stream. If the event stream is lost, fill records the interruption and returns nil.
func (s *Subscription) fill(ctx context.Context) error {
	s.watchContext(ctx)
	err := s.current.Frames.Fill()
	switch {
	case err == nil:
		if s.dec.rounds && !s.current.Frames.Full() {
			s.pace.drained = time.Now()
		}
		return nil
	case errors.Is(err, os.ErrDeadlineExceeded):
		// contextWatch set the deadline because this call's context, or that of an earlier call, ended. The stream is
		// still usable, and the caller checks ctx next.
		s.current.Frames.ClearError()
		return nil
	case s.isClosed():
		return ErrClosed
	case err == io.EOF: //nolint:errorlint // a wrapped EOF is not the clean end
		return s.finish(io.EOF)
	}
	if leader := s.current.leader.Load(); leader != nil {
		l := &interruption{cause: errLeaderReachable, graceful: true, addr: *leader, toFollower: s.current.lateFollower != ""}
		if l.toFollower || s.current.outOfZone {
			l.cause, l.unreported = errFollowerAvailable, true
		}
		s.detach(l)
		return nil
	}
	s.detach(&interruption{cause: fmt.Errorf("event stream from broker %s: %w", s.current.conn.Addr, err)})
	return nil
}

func (s *Subscription) isClosed() bool { return s.lifetime.Err() != nil }

func (s *Subscription) reportGap(from, to uint64) {
	if s.cfg.OnGap != nil {
		s.cfg.OnGap(from, to)
	}
}

func (s *Subscription) finish(err error) error {
	s.finalErr = err
	s.release()
	return err
}

// Position returns the offset that follows the last event returned, or the start offset if there is none yet. Pass
// it to At or Resume to continue in a new subscription. With a key filter or LatestPerKey, it also advances past omitted records.
// It is valid only if HasOffsets is true.
func (s *Subscription) Position() uint64 { return s.position.Load() }

// Shard returns the index of the shard that the subscription reads.
func (s *Subscription) Shard() uint32 { return s.target.shard }

// StartOffset returns the offset at which the broker started the subscription.
func (s *Subscription) StartOffset() uint64 { return s.startOffset }

// LiveOffset returns the shard's committed mark (high watermark) at the time of subscribing. Records at lower
// offsets were published before the subscription started.
func (s *Subscription) LiveOffset() uint64 { return s.liveOffset }

// Incarnation returns an ID that distinguishes the subscribed stream from others that had the same name. It is empty
// if the broker is too old to report it.
func (s *Subscription) Incarnation() string { return *s.incarnation.Load() }

// FirstOffset returns the offset at which the shard began, even if that record was removed. It is valid only if
// Incarnation is not empty.
func (s *Subscription) FirstOffset() uint64 { return s.firstOffset }

// HasOffsets reports whether the broker sends offsets for this stream. Without offsets, a subscription has no
// position and cannot resume.
func (s *Subscription) HasOffsets() bool { return s.hasOffsets }

// Close unsubscribes and always returns nil. A concurrent Next returns ErrClosed. Close may be called more than once.
func (s *Subscription) Close() error {
	s.cancel()
	s.release()
	return nil
}

// release closes the event stream, which wakes a blocked read, and unregisters the subscription.
func (s *Subscription) release() {
	s.mu.Lock()
	a := s.attached
	s.attached = nil
	s.watch.stop()
	s.mu.Unlock()
	if a != nil {
		a.close()
	}
	untrack(s.client, &s.client.subs, s)
}

// contextWatch lets a context interrupt a subscription's reads. The watch stays registered while consecutive calls use
// the same context, which avoids a context.AfterFunc for each read.
type contextWatch struct {
	// done is the Done channel of the watched context, or nil if no context is watched.
	done       <-chan struct{}
	unregister func() bool
	// generation is incremented by stop, so that a late callback from an earlier context has no effect.
	generation uint64
	// fired is set while the event stream's read deadline is in the past.
	fired bool
}

// stop unregisters the watch. The caller holds Subscription.mu.
func (w *contextWatch) stop() {
	if w.unregister != nil {
		w.unregister()
	}
	w.done, w.unregister = nil, nil
	w.generation++
}

// watchContext arranges for ctx to interrupt the next read.
func (s *Subscription) watchContext(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &s.watch
	if ctx.Done() == w.done && !w.fired {
		return
	}
	w.stop()
	if w.fired {
		w.fired = false
		s.setDeadline(time.Time{})
	}
	if ctx.Done() == nil {
		return
	}
	generation := w.generation
	w.done = ctx.Done()
	w.unregister = context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if w.generation == generation {
			w.fired = true
			s.setDeadline(expiredDeadline)
		}
	})
}

// setDeadline sets the read deadline of the current event stream, if there is one. The caller holds mu.
func (s *Subscription) setDeadline(t time.Time) {
	if s.attached != nil {
		// SetReadDeadline fails only if the stream is already closed.
		_ = s.attached.Receiver.SetReadDeadline(t)
	}
}
