package felix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/term"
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

// subRun is the state of one `felix sub`.
type subRun struct {
	stream    client.Stream
	opts      *subOptions
	app       *app
	begin     time.Time
	endReason string                    // the reason that reading ended, for error messages
	horizons  map[uint32]client.Horizon // by shard, when reading ended

	file         *checkpointFile   // nil without --checkpoint
	position     client.Checkpoint // where --to-end stopped, if the stream has several shards
	pauses       pauser
	synced       atomic.Bool // whether the subscription has returned the current values of --latest-per-key
	syncReported bool

	end     context.CancelCauseFunc // stops reading; set by run
	probe   func() error            // calls probeShards with a context that outlasts --timeout
	retries retryNotices
	sharded atomic.Bool   // whether the stream is known to have several shards; if not, notices omit "on shard 0"
	started atomic.Bool   // whether the first shards are open; earlier gaps are printed even with --quiet
	gaps    atomic.Uint64 // number of missing records
	jumped  atomic.Bool   // whether a gap spans the offsets that a restore or promotion skipped, so that gaps is too high

	mu               sync.Mutex // guards the remaining fields and orders writes to standard output and standard error
	out              *term.Buffered
	printer          printer
	progress         *term.Progress
	historyRemaining uint64            // number of unread records that were already stored when the subscriptions began
	historyInexact   bool              // whether historyRemaining can include offsets without a record
	live             map[uint32]uint64 // the end of each shard when it was opened
	received         uint64
	bytes            uint64
	// next is the offset after the last printed record, by shard.
	next        map[uint32]uint64
	idleTimer   *time.Timer // nil without a timeout
	lastRetried error       // the last transient error, or nil if there was none
}

func newSubRun(a *app, stream client.Stream, o *subOptions) *subRun {
	r := &subRun{
		stream: stream, opts: o, app: a, next: map[uint32]uint64{}, live: map[uint32]uint64{},
		out: term.NewBuffered(a.env.Stdout), printer: newPrinter(o.output), horizons: map[uint32]client.Horizon{},
	}
	if o.latestPerKey && o.output == "text" {
		r.printer = changePrinter{}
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

func (r *subRun) run(ctx context.Context, c *client.Client, shards uint32) error {
	ctx, end := r.withIdleTimeout(ctx)
	defer end(nil)
	r.end = end
	if r.opts.shard >= 0 || r.opts.unsharded {
		return r.runShard(ctx, c, uint32(max(r.opts.shard, 0)))
	}
	all, err := c.SubscribeAll(ctx, r.stream, r.streamConfig(shards))
	if err != nil {
		return cmp.Or(r.notOpenedError(ctx, "the subscription"), r.classifyEnd(ctx, err))
	}
	defer func() { _ = all.Close() }() // Close never fails
	r.subscribed()
	stop := r.explainLongReplay(ctx, c)
	err = r.classifyEnd(ctx, r.read(ctx, streamSource{all, r}))
	stop()
	if err == nil && r.opts.toEnd {
		if positions := all.Positions(); len(positions) == 1 {
			r.next[0] = positions[0]
		} else {
			r.position = all.Checkpoint()
		}
	}
	for shard, h := range all.Horizons() { //nolint:staticcheck // the summary prints each shard's horizon, which a checkpoint hides
		r.horizons[uint32(shard)] = h
	}
	return r.withShardPositions(err, all.Checkpoint())
}

func (r *subRun) runShard(ctx context.Context, c *client.Client, shard uint32) error {
	s, err := r.subscribe(ctx, c, shard)
	if err != nil {
		return cmp.Or(r.notOpenedError(ctx, "the subscription"), r.classifyEnd(ctx, err))
	}
	defer func() { _ = s.Close() }() // Close never fails
	r.shardOpened(shard, s.StartOffset(), s.LiveOffset())
	r.subscribed()
	err = r.classifyEnd(ctx, r.read(ctx, &shardSource{sub: s, run: r}))
	if err == nil && r.opts.toEnd && s.HasOffsets() {
		if r.next[shard] = s.Position(); !r.opts.latestPerKey { // a batch can extend past the end
			r.next[shard] = min(s.Position(), s.LiveOffset())
		}
	}
	r.horizons[shard] = s.Horizon()
	return withHorizon(err, s.Horizon())
}

// withShardPositions adds the checkpoint to err if the stream has several shards. The checkpoint identifies the stream, so
// the advised position cannot skip the records of a recreated one.
func (r *subRun) withShardPositions(err error, cp client.Checkpoint) error {
	positions, _, _ := strings.Cut(cp.String(), "@")
	fields, tag := strings.Split(positions, ","), cp.String()[len(positions):]
	if err == nil || len(fields) < 2 {
		return withHorizon(err, r.horizons[0])
	}
	if lost, ok := errors.AsType[resumeCursorError](err); ok && int(lost.shard) < len(fields) {
		fields[lost.shard] = fmt.Sprintf("%d~%d", lost.cursor.Available, r.horizons[lost.shard].Offset())
	}
	if from := strings.Join(fields, ",") + tag; isStreamPosition(from) {
		return shardPositionsError{err, from}
	}
	return shardPositionsError{err, "earliest"}
}

// streamConfig returns the configuration for reading a whole stream that has the given number of shards so far.
func (r *subRun) streamConfig(shards uint32) client.StreamConfig {
	cfg := client.StreamConfig{
		SubscribeConfig: r.subscribeConfig(0), Positions: r.opts.positions(), ToEnd: r.opts.toEnd,
		Horizons:       r.opts.horizons, //nolint:staticcheck // --from can have an offset and a horizon without the stream's identity
		ConfigureShard: func(cfg *client.SubscribeConfig) { *cfg = r.subscribeConfig(cfg.Shard) },
		OnSynced:       r.markSynced,
		OnShardOpened: func(shard uint32, start, live uint64) {
			r.advanced()
			if first := r.shardOpened(shard, start, live); first && shard >= shards {
				r.sharded.Store(true)
				r.notice("shard %d was added; reading from offset %d", shard, start)
			}
		},
		OnFollowError: func(err error) { // printed even with --quiet, because records may be missed
			fmt.Fprintf(r.app.env.Stderr, "# warning: new shards will not be read: %s\n", oneLine(err))
		},
	}
	if cfg.Checkpoint = r.opts.checkpoint; cfg.Positions != nil {
		cfg.Start = client.Latest()
	}
	if r.opts.since != nil {
		cfg.Since, cfg.Start = *r.opts.since, client.Earliest() // Start applies to the zero time
	}
	return cfg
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

// confirmEnd makes the broker catch up with the database of a PostgreSQL stream, as client.StreamConfig.ToEnd does.
func (r *subRun) confirmEnd(ctx context.Context, c *client.Client) error {
	attempt := func(ctx context.Context) error {
		d, err := c.Describe(ctx, r.stream, nil)
		if err != nil || d.Details == nil || !d.Details.InDatabase {
			return nil //nolint:nilerr // the subscription retries or reports a failure
		}
		_, _, err = c.Read(ctx, r.stream, client.ReadConfig{From: math.MaxUint64, End: math.MaxUint64, Keys: r.opts.keys})
		if e, ok := errors.AsType[*client.Error](err); ok && e.Reason == wire.ReasonUpstreamUnavailable || errors.As(err, new(*client.UnsupportedError)) {
			return nil
		}
		return err
	}
	if !r.opts.noResume && r.app.resumesForever(r.opts.resumeTimeout) {
		return r.app.awaitBroker(ctx, r.opts.timeout, &r.retries, attempt)
	}
	return attempt(ctx)
}

func (r *subRun) subscribe(ctx context.Context, c *client.Client, shard uint32) (*client.Subscription, error) {
	if r.opts.toEnd && r.opts.shard == 0 {
		if err := r.confirmEnd(ctx, c); err != nil {
			return nil, err
		}
	}
	cfg := r.subscribeConfig(shard)
	cfg.Checkpoint = r.opts.checkpoint
	cfg.OnRound = func(uint64) {
		r.advanced()
		r.markSynced()
	}
	if r.opts.toEnd && !r.opts.latestPerKey { // the read would wait for a match after the end
		cfg.OnPosition = func(uint64) { r.pauses.now() }
	}
	if r.opts.since != nil {
		return c.SubscribeSince(ctx, r.stream, *r.opts.since, cfg)
	}
	return c.Subscribe(ctx, r.stream, cfg)
}

func (r *subRun) subscribeConfig(shard uint32) client.SubscribeConfig {
	of := func() string {
		if shard == 0 && !r.sharded.Load() {
			return ""
		}
		return fmt.Sprintf(" on shard %d", shard)
	}
	return client.SubscribeConfig{
		Keys: r.opts.keys, Metadata: r.opts.output == "json" || r.opts.latestPerKey,
		LatestPerKey: r.opts.latestPerKey, Interval: r.opts.interval,
		OnPosition: func(uint64) { r.advanced() }, OnRound: func(uint64) { r.advanced() },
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
			if seglog.MayHaveGap(from, to) {
				r.jumped.Store(true)
			}
			notice := r.notice
			if r.opts.latestPerKey || !r.started.Load() && r.opts.positions() == nil { // no record may follow to show that a key's last write is missing
				notice = r.app.notice
			}
			notice("offsets %d to %d%s are missing", from, to-1, of())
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

// shardOpened counts a shard's stored records, and reports whether the shard was opened for the first time.
func (r *subRun) shardOpened(shard uint32, start, live uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.progress == nil && live > start && r.opts.keys.IsZero() && !r.opts.latestPerKey {
		r.historyRemaining += live - start
		r.historyInexact = r.historyInexact || seglog.MayHaveGap(start, live)
	}
	_, known := r.live[shard]
	r.live[shard] = live
	return !known
}

// subscribed sets up the progress line for reading history. It is disabled if records are printed to a terminal.
func (r *subRun) subscribed() {
	r.retries.recovered("subscribed")
	r.started.Store(true)
	r.mu.Lock()
	defer r.mu.Unlock()
	total := int64(-1)
	if !r.historyInexact {
		total = int64(r.historyRemaining)
	}
	r.progress = term.NewProgress(r.app.env.Stderr, "history", total)
	if r.opts.quiet || r.historyRemaining == 0 || term.IsTerminal(r.app.env.Stdout) {
		r.progress.Done()
	}
}

// explainReadError adds the shard, and the flags that continue after a position that the shard no longer has.
func (r *subRun) explainReadError(err error, shard uint32) error {
	cursor, ok := errors.AsType[*client.CursorError](err)
	if !ok || cursor.Recreated {
		return err
	}
	if r.sharded.Load() {
		err = &client.ShardError{Shard: shard, Err: err}
	}
	e := resumeCursorError{error: err, cursor: cursor, shard: shard}
	if r.opts.shard >= 0 {
		e.shardFlag = fmt.Sprintf(" --shard %d", shard)
	}
	return e
}

// printBatch prints a batch and flushes standard output, so that a downstream process receives it immediately.
func (r *subRun) printBatch(shard uint32, events []client.Event) error {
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
		if r.historyRemaining -= min(n+skipped, r.historyRemaining); r.historyRemaining == 0 || r.next[shard] >= r.live[shard] && len(r.next) == 1 {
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

func (r *subRun) formatNextOffset(shard uint32, next string) string {
	if shard > 0 || r.sharded.Load() {
		return fmt.Sprintf(", next offset %s of shard %d", next, shard)
	}
	return ", next offset " + next
}

func (r *subRun) summary() string {
	took := time.Since(r.begin)
	var b strings.Builder
	fmt.Fprintf(&b, "read %s (%s) from %s in %s", term.Plural(r.received, "record"), term.Bytes(r.bytes),
		formatStream(r.stream.Namespace, r.stream.Name), term.Duration(took))
	if len(r.next) == 1 {
		for shard, next := range r.next {
			b.WriteString(r.formatNextOffset(shard, formatPosition(next, r.horizons[shard])))
		}
	}
	if r.jumped.Load() {
		b.WriteString(", an unknown number of records missing")
	} else if gaps := r.gaps.Load(); gaps > 0 {
		fmt.Fprintf(&b, ", %s missing", term.Plural(gaps, "record"))
	}
	if isStreamPosition(r.position.String()) {
		fmt.Fprintf(&b, ", continue with --from %s", r.position)
	}
	return b.String()
}
