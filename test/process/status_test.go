//go:build chaos

package process

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// untilReady waits until a broker reports that it is ready.
func (c *cluster) untilReady(m member) {
	c.t.Helper()
	var last any
	// Frequent polls let the caller check the state at the moment of readiness.
	c.poll("broker "+m.node()+" serves", 5*time.Millisecond, func() bool {
		if exited, err := m.exitStatus(); exited {
			c.t.Fatalf("broker %s exited instead of serving: %v", m.node(), err)
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		defer cancel()
		r, err := c.http(m).Readiness(ctx)
		if last = any(r); err != nil {
			last = err
		}
		return err == nil && r.Ready
	}, &last)
}

// until polls a condition. After a timeout it fails the test and prints the last values.
func (c *cluster) until(what string, ok func() bool, last ...*any) {
	c.t.Helper()
	c.poll(what, 50*time.Millisecond, ok, last...)
}

func (c *cluster) poll(what string, interval time.Duration, ok func() bool, last ...*any) {
	c.t.Helper()
	const long = 10 * time.Second
	begin := time.Now()
	testkit.Retry(c.t, what, interval, func(context.Context) error {
		if ok() {
			return nil
		}
		var values strings.Builder
		for _, l := range last {
			fmt.Fprintf(&values, "; last: %+v", *l)
		}
		return fmt.Errorf("the condition is false%s", &values)
	})
	if took := time.Since(begin); took > long {
		c.t.Logf("%s it took %v until %s", time.Now().Format("15:04:05.000"), took.Round(time.Millisecond), what)
	}
}

// leader waits until a running broker leads and serves the shard, and returns that broker.
func (c *cluster) leader(stream string, shard uint32, except ...member) member {
	c.t.Helper()
	var found member
	var last any
	c.until("somebody leads "+stream, func() bool {
		for _, m := range c.members {
			if !m.running() || slices.Contains(except, m) {
				continue
			}
			node, err := c.ownerAt(m, stream, shard)
			if last = node; err != nil {
				last = err
			}
			for _, l := range c.members {
				if err == nil && l.node() == node && l.running() && !slices.Contains(except, l) {
					found = l
					return true
				}
			}
		}
		return false
	}, &last)
	return found
}

// ownerAt returns the shard's leader according to m.
func (c *cluster) ownerAt(m member, stream string, shard uint32) (string, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Second)
	defer cancel()
	cfg := c.clientConfig(m)
	cfg.DialTimeout = time.Second
	cl, err := client.Dial(ctx, cfg)
	if err != nil {
		return "", err
	}
	defer func() { _ = cl.Close() }() // the request has completed
	owners, err := cl.ShardOwners(ctx, streamOf(stream))
	if err != nil || int(shard) >= len(owners) {
		return "", err
	}
	return owners[shard].NodeID, nil
}

// untilInSync waits until every group has all its replicas and they have caught up.
func (c *cluster) untilInSync() {
	c.t.Helper()
	var last any
	c.until("everybody is in sync", func() bool {
		s, err := c.status()
		if last = any(s); err != nil {
			last = err
		}
		return err == nil && inSync(&s, len(c.members))
	}, &last)
}

// status returns the cluster status from any running member, and statusAt from a given one.
func (c *cluster) status() (admin.ClusterStatus, error) {
	c.t.Helper()
	for _, m := range c.members {
		if m.running() {
			return c.statusAt(m)
		}
	}
	c.t.Fatal("nobody is running")
	return admin.ClusterStatus{}, nil
}

func (c *cluster) statusAt(m member) (admin.ClusterStatus, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	return c.http(m).ClusterStatus(ctx)
}

func inSync(s *admin.ClusterStatus, brokers int) bool {
	for _, b := range s.Brokers {
		if !b.Up || !b.InSync {
			return false
		}
	}
	for _, g := range s.Groups {
		voters := 0
		for _, m := range g.Members {
			if !m.CaughtUp {
				return false
			}
			if m.Voter {
				voters++
			}
		}
		if g.Leader == "" || voters < min(s.Replicas, brokers) {
			return false
		}
	}
	return s.Problem == "" && len(s.Brokers) == brokers && len(s.Groups) > 0
}
