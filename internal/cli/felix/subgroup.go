package felix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/rules/defaults"
	"felix.dev/felix/internal/text/term"
)

// checkGroupFlags rejects the flags of `felix sub` that conflict with --group.
func checkGroupFlags(f *pflag.FlagSet, name string) error {
	if !f.Changed("group") {
		if f.Changed("ack-on-write") {
			return usagef("--ack-on-write requires --group")
		}
		return nil
	}
	if name == "" {
		return usagef("--group requires a name")
	}
	for _, flag := range []string{"from", "since", "last", "key", "key-prefix", "key-base64", "key-prefix-base64", "shard", "to-end", "no-resume", "skip-lost", "latest-per-key", "checkpoint"} {
		switch {
		case !f.Changed(flag):
		case flag == "from", flag == "since", flag == "last", flag == "checkpoint":
			return usagef("--%s cannot be used with --group, which reads from the group's position; see 'felix group seek'", flag)
		default:
			return usagef("--%s cannot be used with --group, which shares all records of all shards between its consumers", flag)
		}
	}
	return nil
}

// checkGroupOutput returns an error if the defaults forbid acknowledging the records that standard output has accepted.
func (a *app) checkGroupOutput(o *subOptions) error {
	acksOutput := o.group != "" && len(o.command) == 0
	if acksOutput && !o.ackOnWrite && a.release.Has(defaults.CLIGroupIntoPipe) && isPipeOrSocket(a.env.Stdout) {
		return usagef("--group would acknowledge records that the next program may never read, because standard output is a pipe or socket: " +
			"give a COMMAND to run for each record, write to a file, or accept that risk with --ack-on-write")
	}
	return nil
}

func isPipeOrSocket(w io.Writer) bool {
	file := outputFile(w)
	if file == nil {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0
}

// errOpenedLate reports that --timeout expired before every shard was open, although all are available now.
var errOpenedLate = errors.New("a shard opened late")

// consume prints a group's records, and acknowledges each after it has reached standard output. With a command, it
// runs the command instead, and acknowledges the record if the command succeeds.
//
// Scripts drain a group with --timeout, which can expire while the first poll still waits for a failed leader. The
// command then tries once more, so that it does not succeed without having read that shard.
func (r *subRun) consume(ctx context.Context, c *client.Client, shards int) error {
	err := r.consumeOnce(ctx, c, shards, true)
	if errors.Is(err, errOpenedLate) {
		r.notice("trying once more")
		return r.consumeOnce(ctx, c, shards, false)
	}
	return err
}

// consumeOnce implements consume. It returns errOpenedLate only if mayRepeat is set.
func (r *subRun) consumeOnce(ctx context.Context, c *client.Client, shards int, mayRepeat bool) error {
	began := time.Now()
	ctx, end := r.withIdleTimeout(ctx)
	defer end(nil)
	g := selectedGroup{Group: c.Group(r.stream, r.opts.group), app: r.app, client: c, stream: r.stream, name: r.opts.group}
	if err := g.checkNewName(ctx); errors.Is(err, errKafkaPrefix) { // Consume retries or reports any other failure
		return err
	}
	cfg := client.ConsumeConfig{Metadata: r.opts.output == "json", GracePeriod: -1, OnError: func(err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.lastRetried = err
		r.retries.failed(err)
	}}
	if len(r.opts.command) > 0 {
		cfg.Metadata, cfg.GracePeriod = true, commandGracePeriod
	}
	cfg.OnResumed = func(uint32) { r.retries.recovered("resumed") }
	cfg.OnLost = func(shard uint32, records uint64) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.notice("the group lost %s of shard %d to retention, a trim or expired tombstones; "+
			"if the stream is compacted, deletions may be missing, so discard the shard's keys and seek to the start", term.Plural(records, "record"), shard)
	}
	var ready atomic.Int64 // number of shards that have been polled successfully
	var delivered atomic.Bool
	cfg.OnReady = func(uint32) {
		expired := r.opts.timeout > 0 && !delivered.Load() && time.Since(began) >= r.opts.timeout
		if expired { // the timer's callback may not have run yet
			end(errIdle)
		}
		if ctx.Err() != nil { // the shard will not be polled for records
			return
		}
		ready.Add(1)
		r.setLastRetried(nil)
		r.retries.recovered("resumed")
	}
	var stopped error
	if hold := r.app.env.holdSIGPIPE; hold != nil { // so that Consume can release its claims
		release := hold()
		defer func() {
			if release(); errors.Is(stopped, syscall.EPIPE) {
				fmt.Fprintln(r.app.env.Stdout) // raises the signal that a shell expects
			}
		}()
	}
	err := c.Consume(ctx, r.stream, r.opts.group, cfg, func(claim context.Context, d client.Delivery) error {
		delivered.Store(true)
		r.reportRemoved(ctx, c, &d)
		var err error
		if len(r.opts.command) > 0 {
			err = r.runCommand(ctx, claim, &d)
		} else {
			err = r.printBatch(d.Shard, []client.Event{{Offset: d.Offset, HasOffset: true, Payload: d.Payload, Skipped: d.Skipped, Metadata: d.Metadata}})
		}
		if errors.As(err, new(attemptError)) {
			return err
		}
		if stopped = err; stopped != nil {
			end(stopped)
		}
		if errors.Is(stopped, errCountReached) {
			return nil
		}
		return stopped
	})
	clear(r.next) // discard the next offsets, because a group has no single offset to resume from
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == wire.CodeNotFound {
		return r.classifyEnd(ctx, io.EOF)
	}
	if err != nil {
		return fmt.Errorf("consume as group %q: %w", r.opts.group, err)
	}
	if open := int(ready.Load()); open < shards {
		what := "the subscription"
		if open > 0 {
			what = fmt.Sprintf("%d of %d shards", shards-open, shards)
		}
		if err := r.notOpenedError(ctx, what); err != nil {
			return err
		}
		if mayRepeat && errors.Is(context.Cause(ctx), errIdle) {
			return errOpenedLate
		}
	}
	return r.classifyEnd(ctx, cmp.Or(stopped, ctx.Err()))
}

// reportRemoved prints a notice if offsets that the group skipped before delivery d are unavailable and the
// broker reported no loss, as is always the case without group policies.
// Delivery.Skipped also counts control records and offset gaps, so a read must confirm that they are unavailable. That
// read fails in the same way inside a restore's offset gap, so the notice claims neither a removal nor a loss.
func (r *subRun) reportRemoved(ctx context.Context, c *client.Client, d *client.Delivery) {
	if d.Skipped == 0 || d.Lost > 0 || d.Attempts > 1 || r.opts.quiet {
		return
	}
	from := d.Offset - min(d.Skipped, d.Offset)
	_, _, err := c.Read(ctx, r.stream, client.ReadConfig{Shard: d.Shard, From: from, MaxRecords: 1, MaxBytes: 1})
	if e, ok := errors.AsType[*client.CursorError](err); ok && e.Available > from {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.notice("the group skipped offsets %d to %d of shard %d, which are unavailable because of a trim, retention or a restore; "+
			"they may or may not have contained records", from, min(e.Available, d.Offset)-1, d.Shard)
	}
}
