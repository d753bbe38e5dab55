package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/client"
)

// The limits are small, so that a modest volume fills every window and buffer between broker and subscriber.
const (
	stalledWindow = 64 << 10 // receive window of the stalled subscriber
	healthyWindow = 16 << 20 // receive window of healthy subscribers; large, so that a host pause does not disconnect them
	queueBatches  = 32       // lag limit of a subscriber in batches; queueBytes is the limit in bytes
	queueBytes    = 2 << 20
	tailBytes     = 512 << 10 // size of the broker's tail ring; less than queueBytes, so that catching up must read from disk
	batchBytes    = 64 << 10
	// bufferSlack allows for the data in socket, broker and client buffers.
	bufferSlack = 1 << 20

	// blockTimeout is how long a subscriber may block the publisher before it is disconnected. publishWait is how long
	// a blocked publish waits before it is rejected. Both are shorter than the broker's defaults.
	blockTimeout = 3 * time.Second
	publishWait  = 400 * time.Millisecond

	// recordsBeforeStall is the number of records that the stalled subscriber reads first, to show that it was healthy.
	recordsBeforeStall = 32
)

// latestPerKey names the run in which the stalled subscriber sets client.SubscribeConfig.LatestPerKey. Its stream has
// the policy DropNew, and its records update tableKeys keys in turn.
const (
	latestPerKey = "LatestPerKey"
	tableKeys    = 2 * recordsBeforeStall
)

// Policies returns the overflow policies and the run with the latest record of each key, in display order.
func Policies() []string {
	return []string{string(catalog.DropNew), string(catalog.CatchUp), string(catalog.Block), latestPerKey}
}

// SlowConfig configures SlowConsumer. A zero field selects its default.
type SlowConfig struct {
	// Policies lists the policies to run, in order. It defaults to all.
	Policies []string
	// Records is the number of records per policy, and Size their size in bytes. Both default to 4096.
	Records, Size int
	// Within is the timeout for the run of one policy, after which the demo fails. It defaults to 3 minutes.
	Within time.Duration
	// Say, if set, receives progress messages.
	Say func(format string, args ...any)
	// Log, if set, receives the broker's logs.
	Log *slog.Logger
}

func (c *SlowConfig) setDefaults() {
	if len(c.Policies) == 0 {
		c.Policies = Policies()
	}
	c.Records = cmp.Or(c.Records, 4096)
	c.Size = cmp.Or(c.Size, 4096)
	c.Within = cmp.Or(c.Within, 3*time.Minute)
	if c.Say == nil {
		c.Say = func(string, ...any) {}
	}
}

// Validate reports all problems in the configuration.
func (c SlowConfig) Validate() error {
	c.setDefaults()
	var errs []error
	for _, p := range c.Policies {
		if !slices.Contains(Policies(), p) {
			errs = append(errs, fmt.Errorf("policy %q: expected one of %v", p, Policies()))
		}
	}
	if c.Size < minRecordSize || c.Size > batchBytes {
		errs = append(errs, fmt.Errorf("records of %d bytes: expected %d to %d", c.Size, minRecordSize, batchBytes))
	} else if c.Records < minRecords(c.Size) {
		errs = append(errs, fmt.Errorf("%d records of %d bytes do not exceed all windows and buffers: at least %d are needed", c.Records, c.Size, minRecords(c.Size)))
	}
	if c.Within < 0 {
		errs = append(errs, fmt.Errorf("timeout %v cannot be negative", c.Within))
	}
	return errors.Join(errs...)
}

// minRecords returns the number of records needed to publish twice the data that can be buffered for a subscriber.
func minRecords(size int) int {
	batch := batchRecords(size)
	inFlight := max(queueBytes, queueBatches*batch*size) + stalledWindow + bufferSlack
	return (2*inFlight + size - 1) / size
}

func batchRecords(size int) int { return min(max(batchBytes/size, 1), 1024) }

// SlowConsumer stalls one of three subscribers under each overflow policy. It returns an error only if the
// demo could not run. Failed checks are in the results.
func SlowConsumer(ctx context.Context, cfg SlowConfig) (results []Result, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	dir, err := os.MkdirTemp("", "felix-demo-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	l, err := startLocal(ctx, broker.Config{
		DataDir: dir, Listen: "127.0.0.1:0", Admin: broker.Admin{Disabled: true}, Log: cfg.Log,
		Streams: broker.StreamDefaults{BlockTimeout: broker.Duration(blockTimeout), PublishWait: broker.Duration(publishWait)},
		// Use a long timeout, so that the stalled subscriber reaches the lag limit first.
		Egress: broker.Egress{SlowConsumerTimeout: broker.Duration(10 * time.Minute)},
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.stop(ctx)) }()
	for _, policy := range cfg.Policies {
		r, err := runPolicy(ctx, l, cfg, policy)
		if err != nil {
			return results, fmt.Errorf("demo with policy %s: %w", policy, err)
		}
		results = append(results, r)
	}
	return results, nil
}

func runPolicy(ctx context.Context, l *localBroker, cfg SlowConfig, policy string) (r Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, cfg.Within)
	defer cancel()
	name := admin.Name{Tenant: tenant, Namespace: namespace, Stream: "slow-" + policy}
	onFull, keys := policy, 0
	if policy == latestPerKey {
		onFull, keys = string(catalog.DropNew), tableKeys
	}
	_, _, err = l.Admin().CreateStream(ctx, admin.StreamSpec{
		Name: name, Durability: string(catalog.Durable), TailBytes: tailBytes,
		Queue: admin.Queue{Entries: queueBatches, Bytes: queueBytes, OnFull: onFull},
	}, "")
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.Admin().DeleteStream(context.WithoutCancel(ctx), name)) }()

	// The stalled subscriber uses a separate connection only because it needs a smaller receive window.
	fast, err := dial(ctx, l, healthyWindow)
	if err != nil {
		return r, err
	}
	defer func() { _ = fast.Close() }() // all results are already counted, so a close error is harmless
	slow, err := dial(ctx, l, stalledWindow)
	if err != nil {
		return r, err
	}
	defer func() { _ = slow.Close() }() // all results are already counted, so a close error is harmless

	stream := client.Stream{Namespace: name.Namespace, Name: name.Stream}
	readers := []*subscriber{
		{name: "healthy subscriber 1", client: fast},
		{name: "healthy subscriber 2", client: fast},
		{name: "stalled subscriber", client: slow, stallAfter: recordsBeforeStall, stalled: make(chan struct{}), release: make(chan struct{})},
	}
	stalled := readers[2]
	if keys > 0 {
		stalled.values = map[string]uint64{}
	}
	for _, rd := range readers {
		rd.stream, rd.want, rd.seen = stream, uint64(cfg.Records), make([]bool, cfg.Records)
		if err := rd.subscribe(ctx, client.Latest()); err != nil {
			return r, fmt.Errorf("%s: %w", rd.name, err)
		}
		defer rd.close()
	}

	cfg.Say("%s: publishing %d records of %d bytes to three subscribers; one stalls after %d", policy, cfg.Records, cfg.Size, recordsBeforeStall)
	group, ctx := errgroup.WithContext(ctx)
	for _, rd := range readers {
		group.Go(func() error {
			if err := rd.run(ctx); err != nil {
				return fmt.Errorf("%s: %w", rd.name, err)
			}
			return nil
		})
	}
	p := publisher{records: cfg.Records, size: cfg.Size, keys: keys, logf: cfg.Say}
	group.Go(func() error {
		if err := p.run(ctx, fast, stream); err != nil {
			return fmt.Errorf("publisher: %w", err)
		}
		seen, err := slowestSubscriber(ctx, l, name)
		if err != nil {
			return err
		}
		r.Seen = seen
		cfg.Say("%s: publishing finished; the stalled subscriber resumes %d records behind", policy, seen.LagRecords)
		close(stalled.release)
		return nil
	})
	if err := group.Wait(); err != nil {
		return r, err
	}
	r.Policy, r.Publisher = policy, p.result()
	for _, rd := range readers {
		r.Readers = append(r.Readers, rd.result())
	}
	r.check()
	return r, nil
}

func dial(ctx context.Context, l *localBroker, window uint64) (*client.Client, error) {
	cfg, err := l.clientConfig(nil)
	if err != nil {
		return nil, err
	}
	cfg.StreamWindow, cfg.MaxSubscriptionsPerConn = window, 4
	return client.Dial(ctx, cfg)
}

// slowestSubscriber returns the broker's view of the subscriber with the highest lag.
func slowestSubscriber(ctx context.Context, l *localBroker, name admin.Name) (Seen, error) {
	readers, err := l.Admin().Subscriptions(ctx, name)
	if err != nil {
		return Seen{}, err
	}
	var worst Seen
	for _, r := range readers {
		if r.LagRecords >= worst.LagRecords {
			worst = Seen{State: r.State, LagRecords: r.LagRecords}
		}
	}
	return worst, nil
}

// WriteResults prints a table with one column per policy. There must be at least one result.
func WriteResults(w io.Writer, results []Result, paint Paint) error {
	_, err := io.WriteString(w, resultTable(results, paint))
	return err
}
