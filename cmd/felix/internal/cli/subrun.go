package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/term"
)

// These errors end a subscription normally.
var (
	errCountReached = errors.New("record count reached")
	errIdle         = errors.New("timed out waiting for a record")
)

// errShardRemoved ends a command that would otherwise wait for a shard that it cannot finish without.
var errShardRemoved = fmt.Errorf("%w, and the new stream has fewer shards", client.ErrStreamRecreated)

// shortReadError reports that the subscription ended before --count records arrived.
type shortReadError struct {
	got, want uint64
	reason    string
}

func (e *shortReadError) Error() string {
	return fmt.Sprintf("read %d of %s: %s", e.got, term.Plural(e.want, "record"), e.reason)
}

// subRun is the state that the per-shard goroutines of one `felix sub` share.
type subRun struct {
	stream    client.Stream
	opts      *subOptions
	app       *app
	begin     time.Time
	endReason string // the reason that reading ended, for error messages

	end     context.CancelCauseFunc // stops reading; set by run
	retries retryNotices
	sharded atomic.Bool   // whether the stream is known to have several shards; if not, notices omit "on shard 0"
	gaps    atomic.Uint64 // number of missing records

	mu               sync.Mutex // guards the remaining fields and orders writes to standard output and standard error
	out              *term.Buffered
	printer          printer
	progress         *term.Progress
	historyRemaining uint64 // number of unread records that were already stored when the subscriptions began
	received         uint64
	bytes            uint64
	// next is the offset after the last printed record, by shard.
	next        map[uint32]uint64
	reading     map[uint32]*client.Subscription // the subscription of each shard that has been read
	idleTimer   *time.Timer                     // nil without a timeout
	lastRetried error                           // the last transient error, or nil if there was none
}

func newSubRun(a *app, stream client.Stream, o *subOptions) *subRun {
	r := &subRun{
		stream: stream, opts: o, app: a, next: map[uint32]uint64{}, reading: map[uint32]*client.Subscription{},
		out: term.NewBuffered(a.env.Stdout), printer: newPrinter(o.output),
	}
	r.retries.print = r.notice
	return r
}

// notice prints a message to standard error unless --quiet is set.
func (r *subRun) notice(format string, args ...any) {
	if !r.opts.quiet {
		r.app.notice(format, args...)
	}
}

// withIdleTimeout returns a context that ends with errIdle when no record has been printed for --timeout.
func (r *subRun) withIdleTimeout(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, end := context.WithCancelCause(ctx)
	if r.opts.timeout == 0 {
		return ctx, end
	}
	r.idleTimer = time.AfterFunc(r.opts.timeout, func() { end(errIdle) })
	return ctx, func(cause error) {
		r.idleTimer.Stop()
		end(cause)
	}
}

func (r *subRun) run(ctx context.Context, c *client.Client, shards []uint32) error {
	ctx, end := r.withIdleTimeout(ctx)
	defer end(nil)
	r.end = end
	subs := make([]*client.Subscription, 0, len(shards))
	defer func() {
		for _, s := range subs {
			_ = s.Close() // Close never fails
		}
	}()
	for _, shard := range shards {
		s, err := r.subscribe(ctx, c, shard)
		if err != nil {
			return cmp.Or(r.notOpenedError(ctx), r.classifyEnd(ctx, err))
		}
		subs = append(subs, s)
		r.setLastRetried(nil)
	}
	r.retries.recovered("subscribed")
	r.startProgress(subs)
	r.mu.Lock()
	for _, s := range subs {
		r.reading[s.Shard()] = s
	}
	r.mu.Unlock()
	if !r.opts.keys.IsZero() {
		if err := r.readHistory(ctx, c, subs); err != nil {
			return r.withShardPositions(r.classifyEnd(ctx, err))
		}
	}
	group, groupCtx := errgroup.WithContext(ctx)
	for i, s := range subs {
		group.Go(func() error { return r.readShard(groupCtx, s, shards[i]) })
	}
	if r.opts.shard < 0 && !r.opts.toEnd {
		group.Go(func() error { return r.followNewShards(groupCtx, c, group, uint32(len(shards))) })
	}
	return r.withShardPositions(r.classifyEnd(ctx, group.Wait()))
}

// withShardPositions adds each shard's position to err if several shards were read, because --from then needs --shard.
func (r *subRun) withShardPositions(err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil || len(r.reading) < 2 {
		return err
	}
	e := shardPositionsError{error: err}
	for _, shard := range slices.Sorted(maps.Keys(r.reading)) {
		e.flags = append(e.flags, fmt.Sprintf("--shard %d --from %d", shard, r.reading[shard].Position()))
	}
	return e
}

func (r *subRun) setLastRetried(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastRetried = err
}

// notOpenedError returns the last rejection if --timeout expired before every shard was open. If the broker was only
// slow, it prints a notice and returns nil, because scripts use short timeouts on healthy streams.
func (r *subRun) notOpenedError(ctx context.Context) error {
	if !errors.Is(context.Cause(ctx), errIdle) {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lastRetried == nil {
		r.notice("the subscription did not open within %s", term.Duration(r.opts.timeout))
		return nil
	}
	return fmt.Errorf("the subscription did not open within %s: %w", term.Duration(r.opts.timeout), r.lastRetried)
}

// followNewShards subscribes to each shard that is added to the stream, and reads it in a new goroutine of the
// errgroup.
func (r *subRun) followNewShards(ctx context.Context, c *client.Client, group *errgroup.Group, known uint32) error {
	for s, err := range c.FollowShards(ctx, r.stream, known, r.subscribeConfig) {
		if _, ok := errors.AsType[*client.UnsupportedError](err); ok {
			return nil // the broker does not support sharding, so no shard can be added
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, client.ErrStreamRecreated) {
			// The open subscriptions may still work. Warn even with --quiet, because records may be missed.
			fmt.Fprintf(r.app.env.Stderr, "# warning: new shards will not be read: %s\n", oneLine(err))
			return nil
		}
		if err != nil {
			return err
		}
		r.sharded.Store(true)
		r.notice("shard %d was added; reading from offset %d", s.Shard(), s.StartOffset())
		group.Go(func() error {
			defer func() { _ = s.Close() }() // Close never fails
			return r.readShard(ctx, s, s.Shard())
		})
	}
	return nil
}

// classifyEnd records why reading ended, and returns an error only if that was a failure.
func (r *subRun) classifyEnd(ctx context.Context, err error) error {
	cancelled := ctx.Err() != nil && errors.Is(err, context.Canceled) // Ctrl-C is the normal way to stop
	switch cause := context.Cause(ctx); {
	case err == nil:
		r.endReason = "reached the end of the stream"
	case errors.Is(err, errCountReached):
	case errors.Is(err, io.EOF):
		r.endReason = "the stream was deleted"
		r.notice("%s", r.endReason)
	case errors.Is(cause, errShardRemoved):
		return cause
	case errors.Is(cause, errIdle):
		r.endReason = fmt.Sprintf("no record received for %s", term.Duration(r.opts.timeout))
	case cancelled:
		r.endReason = "interrupted"
	default:
		return err
	}
	if r.opts.toEnd && err != nil && !errors.Is(err, errCountReached) {
		return fmt.Errorf("did not reach the end of the stream: %s", r.endReason)
	}
	return nil
}

func (r *subRun) subscribe(ctx context.Context, c *client.Client, shard uint32) (*client.Subscription, error) {
	if r.opts.since != nil {
		return c.SubscribeSince(ctx, r.stream, *r.opts.since, r.subscribeConfig(shard))
	}
	return c.Subscribe(ctx, r.stream, r.subscribeConfig(shard))
}

func (r *subRun) subscribeConfig(shard uint32) client.SubscribeConfig {
	of := func() string {
		if shard == 0 && !r.sharded.Load() {
			return ""
		}
		return fmt.Sprintf(" on shard %d", shard)
	}
	return client.SubscribeConfig{
		Keys: r.opts.keys, Metadata: r.opts.output == "json" || !r.opts.keys.IsZero(),
		Start: r.opts.from, Shard: shard, NoReconnect: r.opts.noResume, SkipLost: r.opts.skipLost,
		ResumeTimeout: r.opts.resumeTimeout, OnResumeError: r.retries.failed,
		OnRetry: func(err error) {
			r.setLastRetried(err)
			r.retries.failed(err)
		},
		OnLagged: func(from, position uint64) {
			r.notice("disconnected as a slow subscriber%s at offset %d; next unread offset is %d", of(), from, position)
		},
		OnLost: func(err error) { r.notice("subscription interrupted%s: %s", of(), oneLine(err)) },
		OnResumed: func(g client.Resumed) {
			r.retries.reset()
			r.notice("resumed%s at offset %d after %s and %s", of(), g.Position, term.Duration(g.Down), term.Plural(g.Attempts, "attempt"))
		},
		OnGap: func(from, to uint64) {
			r.gaps.Add(to - from)
			r.notice("offsets %d to %d%s are missing", from, to-1, of())
		},
		OnRecreated: func() { // printed even with --quiet, because the output now mixes two streams
			fmt.Fprintf(r.app.env.Stderr, "# warning: %s; continuing with the new stream%s\n", oneLine(client.ErrStreamRecreated), of())
		},
		OnShardRemoved: func() {
			if r.opts.toEnd || r.opts.shard >= 0 {
				r.end(errShardRemoved)
				return
			}
			fmt.Fprintf(r.app.env.Stderr, "# warning: the recreated stream has no shard %d; it will be read if it is added\n", shard)
		},
	}
}

// startProgress sets up the progress line for reading history. It is disabled if records are printed to a terminal.
func (r *subRun) startProgress(subs []*client.Subscription) {
	exact := true
	for _, s := range subs {
		if s.HasOffsets() && s.LiveOffset() > s.StartOffset() && r.opts.keys.IsZero() {
			r.historyRemaining += s.LiveOffset() - s.StartOffset()
			exact = exact && !seglog.MayHaveGap(s.StartOffset(), s.LiveOffset())
		}
	}
	total := int64(-1)
	if exact {
		total = int64(r.historyRemaining)
	}
	r.progress = term.NewProgress(r.app.env.Stderr, "history", total)
	if r.opts.quiet || r.historyRemaining == 0 || term.IsTerminal(r.app.env.Stdout) {
		r.progress.Done()
	}
}

func (r *subRun) readShard(ctx context.Context, s *client.Subscription, shard uint32) error {
	r.mu.Lock()
	r.reading[shard] = s
	r.mu.Unlock()
	live := s.LiveOffset()
	for !r.opts.toEnd || s.HasOffsets() && s.Position() < live {
		events, err := s.NextBatch(ctx)
		if err != nil {
			return r.explainReadError(err, shard)
		}
		if r.opts.toEnd {
			events = eventsBefore(events, live)
		}
		if err := r.printBatch(s, shard, events); err != nil {
			return err
		}
	}
	return nil
}

// explainReadError adds the flags that continue after a position that the shard no longer has.
func (r *subRun) explainReadError(err error, shard uint32) error {
	if cursor, ok := errors.AsType[*client.CursorError](err); !ok || cursor.Recreated {
		return err
	}
	e := resumeCursorError{error: err}
	if r.sharded.Load() || shard > 0 {
		e.shardFlag = fmt.Sprintf(" --shard %d", shard)
	}
	return e
}

func eventsBefore(events []client.Event, end uint64) []client.Event {
	for i, e := range events {
		if e.HasOffset && e.Offset >= end {
			return events[:i]
		}
	}
	return events
}

// printBatch prints a batch and flushes standard output, so that a downstream process receives it immediately.
func (r *subRun) printBatch(s *client.Subscription, shard uint32, events []client.Event) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.idleTimer != nil {
		r.idleTimer.Stop() // time spent blocked on standard output must not count towards the idle timeout
		defer r.idleTimer.Reset(r.opts.timeout)
	}
	printed, skipped := 0, uint64(0)
	for _, e := range events {
		if r.opts.count > 0 && r.received == r.opts.count {
			break
		}
		if err := r.printer.print(r.out, shard, e); err != nil {
			return fmt.Errorf("standard output: %w", err)
		}
		printed++
		r.received++
		r.bytes += uint64(len(e.Payload))
		skipped += e.Skipped
		if e.HasOffset {
			r.next[shard] = e.Offset + 1
		}
	}
	if err := r.out.Flush(); err != nil {
		return fmt.Errorf("standard output: %w", err)
	}
	if r.historyRemaining > 0 {
		n := min(uint64(printed), r.historyRemaining)
		r.progress.Add(int(n))
		if r.historyRemaining -= min(n+skipped, r.historyRemaining); r.historyRemaining == 0 || s.Position() >= s.LiveOffset() && len(r.next) == 1 {
			r.progress.Done()
		}
	}
	if r.opts.count > 0 && r.received == r.opts.count {
		return errCountReached
	}
	return nil
}

func (r *subRun) finish() {
	if r.progress != nil {
		r.progress.Done()
	}
}

func formatNextOffset(shard uint32, next uint64) string {
	if shard > 0 {
		return fmt.Sprintf(", next offset %d of shard %d", next, shard)
	}
	return fmt.Sprintf(", next offset %d", next)
}

func (r *subRun) summary() string {
	took := time.Since(r.begin)
	var b strings.Builder
	fmt.Fprintf(&b, "read %s (%s) from %s in %s", term.Plural(r.received, "record"), term.Bytes(r.bytes),
		formatStream(r.stream.Namespace, r.stream.Name), term.Duration(took))
	if len(r.next) == 1 {
		for shard, next := range r.next {
			b.WriteString(formatNextOffset(shard, next))
		}
	}
	if gaps := r.gaps.Load(); gaps > 0 {
		fmt.Fprintf(&b, ", %s missing", term.Plural(gaps, "record"))
	}
	return b.String()
}
