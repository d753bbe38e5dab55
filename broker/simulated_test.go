package broker_test

import (
	"context"
	"errors"
	"path"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// dataGroups is the number of Raft groups for shards. Each group costs CPU time.
const dataGroups = 2

// newCluster returns a simulated cluster without nodes. Every node must shut down without an error when the test ends.
func newCluster(t *testing.T) *simcluster.Cluster {
	t.Helper()
	c := simcluster.New(t, testkit.Seed(t))
	t.Cleanup(func() {
		for _, n := range c.Nodes() {
			n.Stop()
		}
	})
	return c
}

// addMember adds a cluster member without starting it.
func addMember(c *simcluster.Cluster, name string, change ...func(*broker.Config)) *simcluster.Node {
	return c.Add(name, append([]func(*broker.Config){func(cfg *broker.Config) { cfg.Cluster.Groups = dataGroups }}, change...)...)
}

// startCluster starts the members a, b and z, and waits until they are in sync.
func startCluster(t *testing.T) *simcluster.Cluster {
	t.Helper()
	c := newCluster(t)
	for _, name := range []string{"a", "b", "z"} {
		addMember(c, name).Start()
	}
	c.AwaitInSync()
	return c
}

// startCore starts a standalone broker with the stream s.
func startCore(t *testing.T) (context.Context, *simcluster.Cluster, *simcluster.Node) {
	t.Helper()
	c := newCluster(t)
	core := c.AddStandalone("core").Start()
	createStream(t, core, admin.StreamSpec{Name: named("s")})
	return bounded(t), c, core
}

// startInBackground starts a node, and gives up after testWait. The channel receives the result.
func startInBackground(n *simcluster.Node) <-chan error {
	started := make(chan error, 1)
	go func() { started <- n.TryStart(testWait) }()
	return started
}

// startConcurrently starts members that need each other for a majority.
func startConcurrently(t *testing.T, nodes ...*simcluster.Node) {
	t.Helper()
	var starting errgroup.Group
	for _, n := range nodes {
		starting.Go(func() error { return n.TryStart(testWait) })
	}
	testkit.Must(t, starting.Wait())
}

// createStream creates a stream, and retries while the cluster elects a leader.
func createStream(t *testing.T, at *simcluster.Node, spec admin.StreamSpec) {
	t.Helper()
	testkit.Eventually(t, "the stream is created", func() bool {
		_, _, err := at.Broker().Admin().CreateStream(t.Context(), spec, "")
		if e, ok := errors.AsType[*admin.Error](err); err != nil && (!ok || e.Retry == admin.RetryFatal) {
			t.Fatal(err)
		}
		return err == nil
	})
}

// glob returns the paths that match the joined pattern, which is relative to the node's data directory.
func glob(n *simcluster.Node, pattern ...string) []string {
	matches := []string{simcluster.DataDir}
	for element := range strings.SplitSeq(strings.TrimPrefix(path.Join(pattern...), "/"), "/") {
		parents := matches
		matches = nil
		for _, parent := range parents {
			entries, _ := n.Disk().ReadDir(parent) // a file, or a directory that was just removed, has no entries
			for _, e := range entries {
				if ok, _ := path.Match(element, e.Name()); ok {
					matches = append(matches, path.Join(parent, e.Name()))
				}
			}
		}
	}
	return matches
}
