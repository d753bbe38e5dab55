package felix

import (
	"context"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/parse"
)

type subOptions struct {
	group    string
	command  []string // program and arguments to run for each record of the group
	from     client.Start
	keys     client.KeyFilter
	last     uint32     // if not 0, the from field is the start of the last records
	since    *time.Time // time to start reading at; if set, it overrides the from field
	shard    int        // shard to read; -1 selects all shards
	output   string
	count    uint64
	timeout  time.Duration
	toEnd    bool
	noResume bool
	skipLost bool
	quiet    bool

	ackOnWrite bool // whether a group may acknowledge records that only a pipe has accepted

	latestPerKey bool
	interval     time.Duration

	checkpointPath string
	checkpoint     client.Checkpoint // if set, it replaces the start position

	resumeTimeout time.Duration // 0 selects the client's default
	unsharded     bool          // whether the broker predates sharding

	horizons []client.Horizon // belongs to positions()
}

const keyOrderHelp = `Records are ordered within a shard. A key's stored records are also ordered across shards. If its publishers disagree
about its shard, as Kafka and other clients do, append times decide.`

func (a *app) subCommand() *cobra.Command {
	o := &subOptions{}
	cmd := &cobra.Command{
		Use:   "sub STREAM [-- COMMAND [ARG...]]",
		Short: "Subscribe to a stream and print its records",
		Long: `Subscribe to a stream and print its records. STREAM is NAME or NAMESPACE/NAME. By default the command reads all
shards, including any that are added while it runs. With --key or --key-prefix, the broker sends only the
matching records.

` + keyOrderHelp + `

After a lost connection or a slow-subscriber disconnect, the subscription resumes automatically at the next unread
offset and prints a notice to standard error. It gives up after --resume-timeout. With --group or --device only a
permanent error ends it.

` + latestPerKeyHelp + `

` + checkpointHelp + `

With --group, a record is acknowledged once it is printed, even if the next program in a pipe never reads it. To process
records safely, give a COMMAND. It runs once for each record, without a shell, with the payload on standard input and
the metadata in FELIX_RECORD_* variables. Exit status 0 acknowledges the record, and any other status retries it
according to the group's policy. With the defaults of 0.6, printing into a pipe or socket requires --ack-on-write.

Output formats:

  text   each payload followed by a newline
  raw    payloads without separators
  json   one object per line with offset, shard, time, key, headers,
         publisher and payload (payload_base64 if it is not valid UTF-8)`,
		Example: `  felix sub orders                                    # new records only
  felix sub orders --from earliest
  felix sub orders --group billing                    # continue where the group stopped
  felix sub orders --group billing -- ./bill.sh       # acknowledge only if the script succeeds
  felix sub orders --since 10m
  felix sub inbox --key ann --last 20                 # one key's last records, then new ones
  felix sub prices --latest-per-key                   # current values, then changes
  felix sub orders --checkpoint orders.pos            # continue where the last run stopped
  felix sub orders --device                           # outlast network outages
  felix sub orders --from 1200 --count 10 -o json
  felix sub orders --from earliest --to-end > all.txt # export and exit`,
		Args: checkArgs(func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() == 1 {
				return nil
			}
			return cobra.ExactArgs(1)(cmd, args)
		}),
	}
	a.addConnectionFlags(cmd)
	a.completeStreams(cmd, 1)
	f := cmd.Flags()
	from := f.String("from", "latest", "start position: latest, earliest, an offset, or the position in the summary of --to-end")
	since := f.String("since", "", "start at a time: a duration before now, such as 10m, or an RFC 3339 time")
	f.Uint32Var(&o.last, "last", 0, "start at the last N records of each shard, or of a single --key across its shards, at most 10000")
	parseKeys := addKeyFilterFlags(f)
	f.BoolVar(&o.latestPerKey, "latest-per-key", false, "print only the latest record of each key; starts at earliest by default")
	f.DurationVar(&o.interval, "interval", 0, "with --latest-per-key, print a shard's changes at most this often (default no delay)")
	f.StringVar(&o.checkpointPath, "checkpoint", "", "save the position in this `file`, and continue from it if it exists")
	f.StringVar(&o.group, "group", "", "share the records with this consumer group, and acknowledge each after printing it or after COMMAND succeeds")
	f.BoolVar(&o.ackOnWrite, "ack-on-write", false, "with --group, accept that records in a pipe are lost if the next program does not read them")
	f.IntVar(&o.shard, "shard", -1, "shard to read, or -1 for all shards")
	output := newEnumFlag("text", "json", "raw")
	output.register(cmd, "output", "o", "output format")
	asJSON := f.Bool("json", false, "shorthand for --output json")
	f.Uint64VarP(&o.count, "count", "n", 0, "exit after this many records (default no limit)")
	f.DurationVar(&o.timeout, "timeout", 0, "exit if no record arrives for this duration; fail if the subscription is still being rejected or a shard is unavailable (default no limit)")
	f.BoolVar(&o.toEnd, "to-end", false, "exit at the offset where the stream ended when the command started")
	f.BoolVar(&o.noResume, "no-resume", false, "fail instead of resuming after a lost connection or a slow-subscriber disconnect")
	addResumeTimeoutFlag(f, &o.resumeTimeout)
	f.BoolVar(&o.skipLost, "skip-lost", false, "resume at the oldest retained record if retention has removed the next one; also allow --from OFFSET before expired tombstones, but not before the oldest record")
	f.BoolVarP(&o.quiet, "quiet", "q", false, "suppress notices, progress and the summary")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		stream, err := parseStream(args[0])
		if err != nil {
			return err
		}
		if err := o.setFrom(*from); err != nil {
			return err
		}
		if f.Changed("since") {
			if f.Changed("from") || f.Changed("group") {
				return usagef("--since cannot be combined with --from or --group")
			}
			t, err := parseSince(*since, time.Now())
			if err != nil {
				return err
			}
			o.since = &t
		}
		if o.keys, err = parseKeys(); err != nil {
			return err
		}
		if f.Changed("last") {
			if f.Changed("from") || f.Changed("since") {
				return usagef("--last cannot be combined with --from or --since")
			}
			if o.last == 0 || o.last > wire.MaxLastRecords {
				return usagef("--last %d: must be from 1 to %d", o.last, wire.MaxLastRecords)
			}
			o.from = client.Last(o.last)
		}
		if err := checkGroupFlags(f, o.group); err != nil {
			return err
		}
		if err := o.applyLatestFlags(f); err != nil {
			return err
		}
		if f.Changed("checkpoint") && (o.checkpointPath == "" || o.checkpointPath == "-") {
			return usagef("--checkpoint requires the name of a file")
		}
		if o.checkpointPath, err = parse.Path(o.checkpointPath); err != nil {
			return err
		}
		o.command = args[1:]
		if err := checkRecordCommand(f, o); err != nil {
			return err
		}
		if o.resumeTimeout != 0 && o.noResume {
			return usagef("--resume-timeout cannot be combined with --no-resume")
		}
		if o.resumeTimeout != 0 && o.resumeTimeout != client.ResumeForever && o.group != "" {
			return usagef("--resume-timeout must be forever with --group, which retries indefinitely; use --timeout to limit the wait for a record")
		}
		o.output = output.value
		if *asJSON {
			o.output = "json"
		}
		if o.shard >= 0 && strings.Contains(o.checkpoint.String(), ",") {
			return usagef("--from %s is a position in several shards, so it cannot be combined with --shard", o.checkpoint)
		}
		if o.timeout < 0 || o.shard < -1 {
			return usagef("--timeout and --shard cannot be negative")
		}
		if int64(o.shard) > math.MaxUint32 {
			return usagef("--shard %d is out of range", o.shard)
		}
		return a.sub(cmd.Context(), stream, o)
	}
	return cmd
}

func parseStart(s string) (client.Start, error) {
	// The error is ignored, because any other text is parsed as an offset.
	switch name, _ := parse.Enum(s, "latest", "earliest"); name {
	case "latest":
		return client.Latest(), nil
	case "earliest":
		return client.Earliest(), nil
	}
	if n, err := parse.Int(s); err == nil && n >= 0 {
		return client.At(uint64(n)), nil
	}
	offset, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return client.Start{}, usagef("--from %q: expected latest, earliest or an offset", s)
	}
	return client.At(offset), nil
}

// positions returns the offset that --from specifies, or nil for any other start.
func (o *subOptions) positions() []uint64 {
	if offset, err := strconv.ParseUint(o.from.String(), 10, 64); err == nil {
		return []uint64{offset}
	}
	return nil
}

func (a *app) sub(ctx context.Context, stream client.Stream, o *subOptions) error {
	r := newSubRun(a, stream, o)
	if o.checkpointPath != "" {
		if err := r.openCheckpoint(); err != nil {
			return err
		}
		defer r.file.close()
	}
	if out := outputFile(a.env.Stdout); out != nil && o.latestPerKey && !o.toEnd {
		shrinkPipe(out)
	}
	wait := !o.noResume && a.resumesForever(o.resumeTimeout)
	c, shards, err := r.connect(ctx, wait)
	if c == nil && wait && !o.toEnd && errors.Is(ctx.Err(), context.Canceled) {
		return nil // Ctrl-C is the normal way to stop
	}
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // no request is in flight, so a close error is harmless
	if err := a.checkGroupOutput(o); err != nil {
		return err
	}
	r.begin = time.Now()
	r.sharded.Store(len(shards) > 1)
	r.probe = func() error { return r.probeShards(ctx, c, uint32(len(shards))) }
	if o.group != "" {
		err = r.consume(ctx, c, len(shards))
	} else if err = r.run(ctx, c, uint32(len(shards))); r.skipPurged(err) {
		err = r.run(ctx, c, uint32(len(shards)))
	}
	r.finish()
	if neverOpened := r.received == 0 && !errors.As(err, new(*client.LostError)); neverOpened {
		err = a.explainNotFound(ctx, c, stream, err) // with --shard, connect does not look the stream up
	}
	err = explainResumeTimeout(a.explainLateAuthError(r.withCheckpoint(err)))
	if err == nil || r.received > 0 {
		r.notice("%s", r.summary())
	}
	if err != nil || o.count == 0 || r.received >= o.count || ctx.Err() != nil {
		return err
	}
	return &shortReadError{got: r.received, want: o.count, reason: r.endReason}
}

// connect returns a client and the shards to read. If the wait flag is set, it retries for up to --timeout.
func (r *subRun) connect(ctx context.Context, wait bool) (c *client.Client, shards []uint32, err error) {
	attempt := func(ctx context.Context) (err error) {
		if c == nil {
			if c, err = r.app.dial(ctx); err != nil {
				return err
			}
		}
		shards, err = shardsToRead(ctx, c, r.stream, r.opts)
		return err
	}
	if wait {
		err = r.app.awaitBroker(ctx, r.opts.timeout, &r.retries, attempt)
	} else {
		err = attempt(ctx)
	}
	if err != nil && c != nil {
		err = r.app.explainNotFound(ctx, c, r.stream, err)
		_ = c.Close() // the request has failed, so a close error is harmless
		c = nil
	}
	return c, shards, err
}

// shardsToRead returns the shard that --shard selects, or else all of the stream's shards.
func shardsToRead(ctx context.Context, c *client.Client, stream client.Stream, o *subOptions) ([]uint32, error) {
	if o.shard >= 0 {
		return []uint32{uint32(o.shard)}, nil
	}
	all, err := c.Shards(ctx, stream)
	var unsupported *client.UnsupportedError
	switch {
	case errors.As(err, &unsupported): // the broker predates sharding, so the stream has one shard
		all.Count, o.unsharded = 1, true
	case err != nil:
		return nil, err
	}
	if all.Count > 1 && o.positions() != nil {
		return nil, usagef("%s has %d shards with independent offsets: --from OFFSET requires --shard", formatStream(stream.Namespace, stream.Name), all.Count)
	}
	shards := make([]uint32, max(all.Count, 1))
	for i := range shards {
		shards[i] = uint32(i)
	}
	return shards, nil
}
