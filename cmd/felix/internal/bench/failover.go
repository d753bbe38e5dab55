package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/client"
	"felix.dev/felix/cmd/felix/internal/devcluster"
	"felix.dev/felix/internal/sleep"
)

const (
	failoverStream = "failover"
	// killTimeout limits one leader kill, including the recovery from the previous kill. The run fails if it expires.
	killTimeout = time.Minute
)

// failoverReport contains the outage after each leader kill: the time until `felix sub` prints a record that was passed
// to `felix pub` after the kill.
type failoverReport struct {
	Kills  []float64 `json:"kills_ms"`
	Median float64   `json:"median_ms"`
}

func (b *bench) failover(ctx context.Context) (_ *report, err error) {
	dir, err := os.MkdirTemp(b.dir, "felix-bench-failover-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c, err := devcluster.Prepare(ctx, devcluster.Config{Dir: dir, Brokers: b.p.Brokers, FreePorts: true})
	if err != nil {
		return nil, err
	}
	if err := c.Start(ctx); err != nil {
		return nil, err
	}
	defer c.Kill()
	spec := b.p.spec(admin.Name{Tenant: devcluster.Tenant, Namespace: catalog.DefaultNamespace, Stream: failoverStream})
	if err := c.Settled(ctx); err != nil {
		return nil, err
	}
	if _, _, err := c.HTTP(c.Brokers[0]).CreateStream(ctx, spec, ""); err != nil {
		return nil, fmt.Errorf("bench: create the stream: %w", err)
	}
	f, pipe := &failoverReport{}, &pipeline{p: &b.p, contextFile: c.ContextFile}
	err = pipe.runDuring(ctx, func(ctx context.Context) error {
		for range b.p.Kills {
			took, err := b.killLeader(ctx, c, pipe)
			if err != nil {
				return err
			}
			f.Kills = append(f.Kills, float64(took.Milliseconds()))
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("bench: failover: %w", err)
	}
	sorted := slices.Sorted(slices.Values(f.Kills))
	f.Median = (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
	sent := pipe.sent.Load()
	return &report{Scenario: b.p.Scenario, Failover: f, Published: sent, Expected: sent, Delivered: pipe.received.Load()}, nil
}

// killLeader restarts any stopped broker, kills the stream's leader and returns the length of the outage.
func (b *bench) killLeader(ctx context.Context, c *devcluster.Cluster, pipe *pipeline) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, killTimeout)
	defer cancel()
	for _, broker := range c.Brokers {
		if !broker.Running() {
			if err := errors.Join(broker.Start(), broker.Ready(ctx), c.Settled(ctx)); err != nil {
				return 0, err
			}
		}
	}
	if err := errors.Join(sleep.For(ctx, time.Duration(b.p.Warmup)), pipe.awaitNext(ctx)); err != nil {
		return 0, err
	}
	leader, err := failoverLeader(ctx, c)
	if err != nil {
		return 0, err
	}
	start := time.Now()
	leader.Kill()
	err = pipe.awaitNext(ctx)
	return time.Since(start), err
}

func failoverLeader(ctx context.Context, c *devcluster.Cluster) (*devcluster.Broker, error) {
	conn, err := client.Dial(ctx, client.Config{Addrs: c.Addrs(), Tenant: devcluster.Tenant, Token: c.Token, CAFile: c.CAFile})
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // no request is in flight, so a close error is harmless
	for {
		owners, err := conn.ShardOwners(ctx, client.Stream{Namespace: catalog.DefaultNamespace, Name: failoverStream})
		if len(owners) == 1 && owners[0].Addr != "" {
			return c.Broker(owners[0].NodeID), nil
		}
		if over := sleep.For(ctx, 20*time.Millisecond); over != nil {
			return nil, fmt.Errorf("find the leader: %w", errors.Join(over, err))
		}
	}
}
