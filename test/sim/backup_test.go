package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/copy/backup/backuptest"
	"felix.dev/felix/internal/testkit"
)

const chainGroup = "chain"

// chainStreams are the streams of a pipeline, in order. Their names sort in reverse, so results are copied before inputs.
var chainStreams = []string{"chain-orders", "chain-invoices", "chain-entries"}

// backups takes incremental backups during the faults, while a pipeline of two steps runs. In the end it restores the
// pipeline into a new broker, where each order must reach each stream exactly once.
type backups struct {
	r   *run
	dir string

	acked    atomic.Int64 // the number of orders
	promised int64        // orders that were acknowledged before the newest backup started
	count    int
}

// startBackups does nothing in two thirds of the runs. It changes no other draw.
func startBackups(r *run, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 40))
	if rng.IntN(3) > 0 || r.memoryLimit > 0 {
		return
	}
	r.drawFrom(rng, func() {
		b, w := &backups{r: r, dir: r.t.TempDir()}, r.load
		for _, name := range chainStreams {
			w.create(name, "Quorum")
		}
		for _, name := range chainStreams[:len(chainStreams)-1] {
			_, _, err := w.client.Group(clientName(name), chainGroup).CreateWith(r.t.Context(), client.GroupConfig{
				Policy: client.GroupPolicy{MaxAttempts: 1 << 20, Backoff: time.Millisecond, MaxBackoff: time.Millisecond, Visibility: time.Second},
			})
			testkit.Must(r.t, err)
		}
		brokers, choices := slices.Clone(r.brokers), r.fork()
		testkit.Must(r.t, b.create(r.t.Context(), brokers[0].Admin()))
		w.writers.repeat(r.fork(), 15*time.Second, func(ctx context.Context) {
			n := brokers[choices.IntN(len(brokers))]
			r.logf("back up through %s: error %v", n.Name, b.create(ctx, n.Admin()))
		})
		pointInTime := r.oneIn(3)
		w.checks = append(w.checks, func() { b.check(pointInTime) })
	})
}

// create takes a backup. The pipeline advances between its requests, where a wrong order of reads loses results.
func (b *backups) create(ctx context.Context, via *admin.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	acked := b.acked.Load()
	via.HTTP = &http.Client{Transport: advancingTransport{via.HTTP.Transport, b, make(chan struct{}, 1)}}
	err := backuptest.Create(ctx, b.dir, via, chainNames()...)
	if err == nil {
		b.promised, b.count = acked, b.count+1
	}
	return err
}

func chainNames() (names []admin.Name) {
	for _, name := range chainStreams {
		names = append(names, adminName(name))
	}
	return names
}

// advancingTransport sends an order through the pipeline before each read of a shard's state.
type advancingTransport struct {
	http.RoundTripper
	b    *backups
	turn chan struct{}
}

func (a advancingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if strings.HasSuffix(req.URL.Path, "/state") {
		a.turn <- struct{}{}
		defer func() { <-a.turn }()
		ctx, cancel := context.WithTimeout(req.Context(), time.Second)
		defer cancel()
		c, id := a.b.r.load.client, strconv.FormatInt(a.b.acked.Load(), 10)
		if _, err := c.Publish(ctx, clientName(chainStreams[0]), client.Message{ID: id, Payload: []byte(id)}); err == nil {
			a.b.acked.Add(1)
			_ = advanceChain(ctx, c) // after a failure, the records are delivered again
		}
	}
	return a.RoundTripper.RoundTrip(req)
}

// advanceChain runs each step of the pipeline on the records that are available.
func advanceChain(ctx context.Context, c *client.Client) error {
	for i, to := range chainStreams[1:] {
		group := c.Group(clientName(chainStreams[i]), chainGroup)
		records, err := group.Poll(ctx, 0, client.PollOptions{MaxRecords: 100})
		for j := 0; err == nil && j < len(records); j++ {
			d := &records[j]
			if _, err = c.Publish(ctx, clientName(to), client.Message{ID: string(d.Payload), Payload: d.Payload}); err == nil {
				err = group.Ack(ctx, *d)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *backups) check(pointInTime bool) {
	r := b.r
	var until time.Time
	if pointInTime {
		until, b.promised = r.load.began.Add(time.Since(r.load.began)/2), 0
	}
	n := r.c.AddStandalone("restored").Start()
	testkit.Must(r.t, backuptest.Restore(r.t.Context(), b.dir, n.Admin(), until))
	restored := &runLoad{client: n.Client()}
	r.within(syncLimit, "the restored pipeline processes every order", func(ctx context.Context) error {
		if err := advanceChain(ctx, restored.client); err != nil {
			return err
		}
		return b.compare(ctx, restored)
	})
	r.logf("restored the pipeline from %d backups (point in time: %t), with at least %d orders", b.count, pointInTime, b.promised)
}

// compare returns an error unless each stream has each record of its input exactly once.
func (b *backups) compare(ctx context.Context, restored *runLoad) error {
	inputs := map[string]int{}
	for n := range b.promised {
		inputs[strconv.FormatInt(n, 10)] = 1
	}
	for _, name := range chainStreams {
		events, err := restored.readOn(ctx, name, 0, nil)
		if err != nil {
			return err
		}
		counts := map[string]int{}
		for i := range events {
			counts[string(events[i].Payload)]++
		}
		for id := range inputs {
			if counts[id] != 1 {
				return fmt.Errorf("records of order %s in %s: got %d, want 1", id, name, counts[id])
			}
		}
		inputs = counts
	}
	return nil
}
