//go:build chaos

package chaoskit

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/workload"
)

// UntilReady waits until a broker reports that it is ready.
func (c *Cluster) UntilReady(m Member) {
	c.T.Helper()
	var last any
	// Frequent polls let the caller check the state at the moment of readiness.
	c.poll("broker "+m.NodeID()+" serves", 5*time.Millisecond, func() bool {
		if exited, err := m.ExitStatus(); exited {
			c.T.Fatalf("broker %s exited instead of serving: %v", m.NodeID(), err)
		}
		ctx, cancel := context.WithTimeout(c.T.Context(), time.Second)
		defer cancel()
		r, err := c.Admin(m).Readiness(ctx)
		if last = any(r); err != nil {
			last = err
		}
		return err == nil && r.Ready
	}, &last)
}

// Until polls a condition. After a timeout it fails the test and prints the last values.
func (c *Cluster) Until(what string, ok func() bool, last ...*any) {
	c.T.Helper()
	c.poll(what, 50*time.Millisecond, ok, last...)
}

func (c *Cluster) poll(what string, interval time.Duration, ok func() bool, last ...*any) {
	c.T.Helper()
	const long = 10 * time.Second
	begin := time.Now()
	testkit.Retry(c.T, what, interval, func(context.Context) error {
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
		c.T.Logf("%s it took %v until %s", time.Now().Format("15:04:05.000"), took.Round(time.Millisecond), what)
	}
}

// Leader waits until a running broker leads and serves the shard, and returns that broker.
func (c *Cluster) Leader(stream string, shard uint32, except ...Member) Member {
	c.T.Helper()
	var found Member
	var last any
	c.Until("a broker leads "+stream, func() bool {
		for _, m := range c.Members {
			if !m.Running() || slices.Contains(except, m) {
				continue
			}
			node, err := c.ownerAt(m, stream, shard)
			if last = node; err != nil {
				last = err
			}
			for _, l := range c.Members {
				if err == nil && l.NodeID() == node && l.Running() && !slices.Contains(except, l) {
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
func (c *Cluster) ownerAt(m Member, stream string, shard uint32) (string, error) {
	ctx, cancel := context.WithTimeout(c.T.Context(), 3*time.Second)
	defer cancel()
	cfg := c.ClientConfig(m)
	cfg.DialTimeout = time.Second
	cl, err := client.Dial(ctx, cfg)
	if err != nil {
		return "", err
	}
	defer func() { _ = cl.Close() }() // the request has completed
	owners, err := cl.ShardOwners(ctx, workload.Stream(stream))
	if err != nil || int(shard) >= len(owners) {
		return "", err
	}
	return owners[shard].NodeID, nil
}

// UntilInSync waits until every group has all its replicas and they have caught up.
func (c *Cluster) UntilInSync() {
	c.T.Helper()
	var last any
	c.Until("every broker is in sync", func() bool {
		s, err := c.Status()
		if last = any(s); err != nil {
			last = err
		}
		return err == nil && inSync(&s, len(c.Members))
	}, &last)
}

// Status returns the cluster status from any running member.
func (c *Cluster) Status() (admin.ClusterStatus, error) {
	c.T.Helper()
	return c.StatusAt(c.anyRunning())
}

// StatusAt returns the cluster status according to m.
func (c *Cluster) StatusAt(m Member) (admin.ClusterStatus, error) {
	ctx, cancel := context.WithTimeout(c.T.Context(), 5*time.Second)
	defer cancel()
	return c.Admin(m).ClusterStatus(ctx)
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

// UntilSettled waits until no replica, leader or shard remains to be moved.
func (c *Cluster) UntilSettled() {
	c.T.Helper()
	var last any
	c.poll("placement has settled", 250*time.Millisecond, func() bool {
		s, err := c.Status()
		last = s
		return err == nil && inSync(&s, len(c.Members)) && len(s.Moves) == 0 &&
			!slices.ContainsFunc(s.Groups, func(g admin.ClusterGroup) bool { return g.Next != "" || slices.Index(g.Target, g.Leader) != 0 })
	}, &last)
}

// UntilDrained waits until a broker has no leaders, replicas or shards.
func (c *Cluster) UntilDrained(m Member) {
	c.T.Helper()
	var last any
	c.Until("broker "+m.NodeID()+" is drained", func() bool {
		s, err := c.Status()
		if last = any(s); err != nil {
			last = err
		}
		return err == nil && slices.ContainsFunc(s.Brokers, func(b admin.ClusterBroker) bool { return b.Node == m.NodeID() && !b.Holds() })
	}, &last)
}

// Wait waits for wg for up to WaitTimeout.
func (c *Cluster) Wait(what string, wg *sync.WaitGroup) {
	c.T.Helper()
	done := make(chan struct{})
	go func() {
		wg.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(WaitTimeout + 10*time.Second):
		c.T.Fatalf("not within %s: %s", WaitTimeout, what)
	}
}
