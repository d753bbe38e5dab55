package brokertest

import (
	"context"
	"errors"
	"testing"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// DataGroups is the number of Raft groups for shards. Each group costs CPU time.
const DataGroups = 2

// NewCluster returns a simulated cluster without nodes. Every node must shut down without an error when the test ends.
func NewCluster(t *testing.T) *simcluster.Cluster {
	t.Helper()
	c := simcluster.New(t, testkit.Seed(t))
	t.Cleanup(func() {
		for _, n := range c.Nodes() {
			n.Stop()
		}
	})
	return c
}

// AddMember adds a cluster member without starting it.
func AddMember(c *simcluster.Cluster, name string, change ...func(*broker.Config)) *simcluster.Node {
	return c.Add(name, append([]func(*broker.Config){func(cfg *broker.Config) { cfg.Cluster.Groups = DataGroups }}, change...)...)
}

// StartCluster starts the members a, b and z, and waits until they are in sync.
func StartCluster(t *testing.T) *simcluster.Cluster {
	t.Helper()
	c := NewCluster(t)
	for _, name := range []string{"a", "b", "z"} {
		AddMember(c, name).Start()
	}
	c.AwaitInSync()
	return c
}

// StartCore starts a standalone broker with the stream s.
func StartCore(t *testing.T) (context.Context, *simcluster.Cluster, *simcluster.Node) {
	t.Helper()
	c := NewCluster(t)
	core := c.AddStandalone("core").Start()
	CreateStream(t, core, admin.StreamSpec{Name: Named("s")})
	return Bounded(t), c, core
}

// StartInBackground starts a node, and gives up after testkit.Timeout. The channel receives the result.
func StartInBackground(n *simcluster.Node) <-chan error {
	started := make(chan error, 1)
	go func() { started <- n.TryStart(testkit.Timeout) }()
	return started
}

// StartConcurrently starts members that need each other for a majority.
func StartConcurrently(t *testing.T, nodes ...*simcluster.Node) {
	t.Helper()
	var starting errgroup.Group
	for _, n := range nodes {
		starting.Go(func() error { return n.TryStart(testkit.Timeout) })
	}
	testkit.Must(t, starting.Wait())
}

// CreateStream creates a stream, and retries while the cluster elects a leader.
func CreateStream(t *testing.T, at *simcluster.Node, spec admin.StreamSpec) {
	t.Helper()
	testkit.Eventually(t, "the stream is created", func() bool {
		_, _, err := at.Broker().Admin().CreateStream(t.Context(), spec, "")
		if e, ok := errors.AsType[*admin.Error](err); err != nil && (!ok || e.Retry == admin.RetryFatal) {
			t.Fatal(err)
		}
		return err == nil
	})
}
