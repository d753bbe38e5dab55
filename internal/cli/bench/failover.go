package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/cli/devcluster"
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

// withDevCluster runs a scenario on broker processes with default settings.
func (b *bench) withDevCluster(ctx context.Context, run func(context.Context, *devcluster.Cluster) (*report, error)) (_ *report, err error) {
	dir, err := os.MkdirTemp(b.dir, "felix-bench-"+b.p.Scenario+"-")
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
	if err := c.Settled(ctx); err != nil {
		return nil, err
	}
	return run(ctx, c)
}

func (b *bench) failover(ctx context.Context, c *devcluster.Cluster) (*report, error) {
	spec := b.p.spec(admin.Name{Tenant: devcluster.Tenant, Namespace: catalog.DefaultNamespace, Stream: failoverStream})
	if _, _, err := c.HTTP(c.Brokers[0]).CreateStream(ctx, spec, ""); err != nil {
		return nil, fmt.Errorf("bench: create the stream: %w", err)
	}
	f, pipe := &failoverReport{}, &pipeline{p: &b.p, contextFile: c.ContextFile}
	err := pipe.runDuring(ctx, func(ctx context.Context) error {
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
	f.Median = median(f.Kills)
	sent := pipe.sent.Load()
	return &report{Scenario: b.p.Scenario, Failover: f, Published: sent, Expected: sent, Delivered: pipe.received.Load()}, nil
}

func restartStopped(ctx context.Context, c *devcluster.Cluster) error {
	for _, broker := range c.Brokers {
		if !broker.Running() {
			if err := errors.Join(broker.Start(), broker.Ready(ctx), c.Settled(ctx)); err != nil {
				return err
			}
		}
	}
	return nil
}

// killLeader restarts any stopped broker, kills the stream's leader and returns the length of the outage.
func (b *bench) killLeader(ctx context.Context, c *devcluster.Cluster, pipe *pipeline) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, killTimeout)
	defer cancel()
	if err := restartStopped(ctx, c); err != nil {
		return 0, err
	}
	if err := errors.Join(sleep.For(ctx, time.Duration(b.p.Warmup)), pipe.awaitNext(ctx)); err != nil {
		return 0, err
	}
	leader, err := shardLeader(ctx, c, failoverStream, 0)
	if err != nil {
		return 0, err
	}
	start := time.Now()
	leader.Kill()
	err = pipe.awaitNext(ctx)
	return time.Since(start), err
}

func shardLeader(ctx context.Context, c *devcluster.Cluster, stream string, shard uint32) (*devcluster.Broker, error) {
	conn, err := client.Dial(ctx, client.Config{Addrs: c.Addrs(), Tenant: devcluster.Tenant, Token: c.Token, CAFile: c.CAFile})
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // no request is in flight, so a close error is harmless
	for {
		owners, err := conn.ShardOwners(ctx, client.Stream{Namespace: catalog.DefaultNamespace, Name: stream})
		if len(owners) > int(shard) && owners[shard].Addr != "" {
			return c.Broker(owners[shard].NodeID), nil
		}
		if over := sleep.For(ctx, 20*time.Millisecond); over != nil {
			return nil, fmt.Errorf("find the leader: %w", errors.Join(over, err))
		}
	}
}
