package client

import (
	"context"
	"fmt"
	"sync"
	"time"

	"felix.dev/felix/client/internal/backoff"
)

// run is the Forwarder's goroutine. It exits when there is no work, and Send restarts it.
func (f *Forwarder) run() {
	ctx := f.client.lifetime
	r := backoff.New()
	for f.hasWork(ctx) {
		st, err := f.connect(ctx)
		if err == nil {
			if err = f.serve(ctx, st); f.handleStreamEnd(err) {
				r.Reset()
			}
		} else {
			f.handleConnectError(ctx, err)
		}
		if err != nil {
			_ = r.Wait(ctx, retryAfterOf(err)) // Wait fails only if ctx has ended, which hasWork checks next
		}
	}
}

// hasWork reports whether run should continue. If the Forwarder or the client is closed, it fails the queued batches.
func (f *Forwarder) hasWork(ctx context.Context) bool {
	f.mu.Lock()
	closed := f.closed || ctx.Err() != nil
	if !closed && len(f.queue) > 0 {
		f.mu.Unlock()
		return true
	}
	f.closed = closed
	f.running = false
	f.mu.Unlock()
	if closed {
		f.failAll(ErrClosed)
	}
	return false
}

func (f *Forwarder) connect(ctx context.Context) (*publishStream, error) {
	f.mu.Lock()
	addr := f.addr
	f.addr, f.leaveReason = "", nil
	f.mu.Unlock()
	cn, err := f.client.pool.Get(ctx, addr, false)
	if err != nil && addr != "" && ctx.Err() == nil {
		cn, err = f.client.pool.Get(ctx, "", false)
	}
	if err != nil {
		return nil, err
	}
	st, err := cn.openControlStream(ctx)
	if err != nil {
		return nil, err
	}
	return newPublishStream(cn, st), nil
}

// handleConnectError fails the batches that have waited for Config.RequestTimeout, or all batches if the error is permanent.
func (f *Forwarder) handleConnectError(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	final := !retryable(err)
	since := time.Now().Add(-f.client.cfg.RequestTimeout)
	f.failMatching(func(b *Forward) bool { return final || b.queuedAt.Before(since) }, err)
}

// serve runs writeLoop and readResponses until the transport stream ends. It returns nil after an idle timeout.
func (f *Forwarder) serve(ctx context.Context, st *publishStream) error {
	f.mu.Lock()
	f.next, f.inflight = 0, 0
	f.canNameShard = st.canNameShard
	f.pin = pinner{supported: st.canPin}
	f.publisherEpoch.advance(st)
	f.mu.Unlock()
	stop := context.AfterFunc(ctx, func() { st.fail(ErrClosed) })
	defer stop()
	var reading sync.WaitGroup
	defer reading.Wait()
	reading.Go(func() { st.fail(f.readResponses(st)) })
	err := f.writeLoop(st)
	if err == nil {
		st.finishing.Store(true)
		_ = st.stream.Close() // no batch is in flight, so a failed Close loses nothing
	}
	st.fail(err)
	return err
}

// writeLoop writes queued batches until the transport stream fails or must be replaced. It returns nil when idle.
func (f *Forwarder) writeLoop(st *publishStream) error {
	timeout := f.client.cfg.PublishTimeout
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	lastWrite := time.Now()
	var out []byte
	for {
		if !st.hasMessageIDs {
			f.failMatching(func(b *Forward) bool { return b.Records.Meta.HasIDs() }, errNoMessageIDs)
		}
		if !st.hasMetadata {
			f.failMatching(func(b *Forward) bool { return b.Records.Meta.HasHeaders() }, errNoHeaders)
		}
		if !st.hasFields {
			f.failMatching((*Forward).needsFields, errNoFields)
		}
		if !st.canNameShard {
			f.failMatching(func(b *Forward) bool { return b.Shard != nil }, errNoExplicitShard)
		}
		if out = f.encodeQueued(out[:0], st); len(out) > 0 {
			lastWrite = time.Now()
			_ = st.stream.SetWriteDeadline(lastWrite.Add(timeout)) // fails only if the transport stream is closed
			if _, err := st.stream.Write(out); err != nil {
				// The broker may have sent an error before it stopped reading. Give readResponses time to receive that
				// error.
				_ = st.stream.SetReadDeadline(time.Now().Add(finalErrorTimeout))
				if <-st.failed; asCredentialsEnded(st.err) != nil {
					return st.err
				}
				return fmt.Errorf("publish stream to broker %s: %w", st.addr, err)
			}
			if cap(out) > 4*maxWriteSize {
				out = nil
			}
			continue
		}
		f.mu.Lock()
		oldest, pending := f.oldestQueuedAt()
		leaving, closed := f.leaveReason, f.closed
		switchBroker := leaving != nil && f.inflight == 0
		f.mu.Unlock()
		now := time.Now()
		switch {
		case closed:
			return ErrClosed
		case switchBroker:
			return &restartCause{leaving}
		case pending && now.Sub(oldest) > timeout:
			return fmt.Errorf("no response from broker %s within %v", st.addr, timeout)
		case !pending && now.Sub(lastWrite) > forwarderIdleTimeout:
			return nil
		}
		select {
		case <-f.wake:
		case <-tick.C:
		case <-st.failed:
			return st.err
		}
	}
}

// oldestQueuedAt returns when the oldest unfinished batch was queued, or false if there is none. The caller holds mu.
func (f *Forwarder) oldestQueuedAt() (time.Time, bool) {
	if len(f.queue) == 0 {
		return time.Time{}, false
	}
	return f.queue[0].queuedAt, true // remove drops leading nil entries, so queue[0] is never nil
}

func (f *Forwarder) readResponses(st *publishStream) error {
	for {
		h, payload, ok, err := st.frames.Peek()
		if err != nil {
			return &ProtocolError{Where: wherePublish, Err: err}
		}
		if !ok {
			if err := st.frames.Fill(); err != nil {
				return fmt.Errorf("publish stream from broker %s: %w", st.addr, err)
			}
			continue
		}
		a, err := decodePublishResponse(h, payload)
		if err != nil {
			return err
		}
		st.frames.Consume(h)
		if err := f.handleResponse(a, st.addr); err != nil {
			return err
		}
	}
}

// handleStreamEnd fails the batches that cannot be resent or have timed out. It reports whether any response arrived on
// the transport stream that ended.
func (f *Forwarder) handleStreamEnd(reason error) bool {
	f.mu.Lock()
	discarded := asCredentialsEnded(reason) != nil // the broker stored none of this transport stream's unacknowledged batches
	for _, b := range f.queue[:f.next] {
		switch {
		case b == nil:
		case b.Idempotent: // it stays marked as sent, because an earlier attempt may have stored it
			b.unanswered = b.unanswered || !discarded && !b.awaitsResend
		case discarded:
			b.sent = false
		}
	}
	f.next, f.inflight = 0, 0
	gotResponse := f.gotResponse
	f.gotResponse = false
	f.mu.Unlock()
	if reason == nil {
		return gotResponse
	}
	since := time.Now().Add(-f.client.cfg.PublishTimeout)
	f.failMatching(func(b *Forward) bool {
		return b.sent && !b.awaitsResend && !b.Idempotent || b.queuedAt.Before(since)
	}, reason)
	return gotResponse
}
