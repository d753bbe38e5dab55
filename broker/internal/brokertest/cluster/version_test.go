package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/inventory"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// The test build stands in for the next release.
const thisRelease, nextRelease = "v1", "v2" + capability.TestBuild

var nextFormat = int(capability.Test.Version())

func restartAs(c *simcluster.Cluster, release string, nodes ...*simcluster.Node) {
	for _, n := range nodes {
		n.Stop()
		n.Config.Version = release
		n.Start()
		c.AwaitInSync()
	}
}

func useTestCapability(t *testing.T, n *simcluster.Node) error {
	_, _, err := n.Admin().CreateStream(t.Context(), admin.StreamSpec{Name: brokertest.Named(capability.TestStream)}, "")
	return err
}

func dataFiles(t *testing.T, n *simcluster.Node, dir string) map[string]string {
	t.Helper()
	entries, err := n.Disk().ReadDir(dir)
	if !errors.Is(err, fs.ErrNotExist) {
		testkit.Must(t, err)
	}
	files := map[string]string{}
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		if e.IsDir() {
			maps.Copy(files, dataFiles(t, n, name))
			continue
		}
		data, err := vfs.ReadFile(n.Disk(), name)
		testkit.Must(t, err)
		files[name] = string(data)
	}
	return files
}

func wantRefusedUnchanged(t *testing.T, n *simcluster.Node) {
	t.Helper()
	n.Stop()
	before := dataFiles(t, n, simcluster.DataDir)
	n.Config.Version = thisRelease
	if err := n.TryStart(testkit.Timeout); err == nil || !strings.Contains(err.Error(), fmt.Sprint("finalized at format version ", nextFormat)) {
		t.Fatalf("start of an older release: %v", err)
	}
	if !maps.Equal(before, dataFiles(t, n, simcluster.DataDir)) {
		t.Fatal("the refused broker changed its data directory")
	}
}

func TestStandaloneUpgradeIsReversibleUntilFinalized(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, n := brokertest.StartCore(t)
		brokertest.WantFormat(t, brokertest.ThisFormat, brokertest.ThisFormat, n)
		brokertest.PublishNumbers(t, n.Client(), "s", 0, 10)
		restartAs(c, nextRelease, n)
		brokertest.WantFormat(t, brokertest.ThisFormat, nextFormat, n)
		brokertest.WantNotFinalized(t, useTestCapability(t, n))
		restartAs(c, thisRelease, n)
		restartAs(c, nextRelease, n)

		_, err := n.Admin().Finalize(ctx, "")
		testkit.Must(t, err)
		n.PowerOff()
		wantRefusedUnchanged(t, n)
		restartAs(c, nextRelease, n)
		brokertest.WantFormat(t, nextFormat, nextFormat, n)
		testkit.Must(t, useTestCapability(t, n))
		brokertest.WantEnd(t, n.Client(), brokertest.StreamOf("s"), 0, 10)
	})
}

func TestClusterUpgradeIsReversibleUntilFinalized(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		a, b, z := c.Node("a"), c.Node("b"), c.Node("z")
		wantBlocked := func(through *simcluster.Node, reason string) {
			t.Helper()
			testkit.Eventually(t, "finalizing is refused because "+reason, func() bool {
				_, err := through.Admin().Finalize(t.Context(), "")
				if err == nil {
					t.Fatal("finalized although " + reason)
				}
				return strings.Contains(err.Error(), reason)
			})
		}
		restartAs(c, nextRelease, a, b, z)
		brokertest.WantFormat(t, brokertest.ThisFormat, nextFormat, a, b, z)
		brokertest.WantNotFinalized(t, useTestCapability(t, b))
		z.Stop()
		wantBlocked(a, "broker z is unreachable")
		restartAs(c, thisRelease, z)
		wantBlocked(z, fmt.Sprint("broker z supports only version ", brokertest.ThisFormat))
		restartAs(c, nextRelease, z)

		_, err := b.Admin().Finalize(t.Context(), "")
		testkit.Must(t, err)
		z.PowerOff()
		wantRefusedUnchanged(t, z)
		instance := func() string {
			registered, _ := parts.Of(a.Broker()).Cluster.State().Broker("z")
			return registered.Instance
		}
		before := instance()
		z.ReplaceVolume()
		if err := z.TryStart(testkit.Timeout); err == nil || !strings.Contains(err.Error(), "cannot join") || instance() != before {
			t.Fatalf("an older release with a new volume replaced instance %s with %s: %v", before, instance(), err)
		}
		restartAs(c, nextRelease, z)
		brokertest.WantFormat(t, nextFormat, nextFormat, a, b, z)
		testkit.Must(t, useTestCapability(t, z))
	})
}

func TestNewDeploymentsStartFinalized(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, next := brokertest.NewCluster(t), func(cfg *broker.Config) { cfg.Version = nextRelease }
		for _, n := range []*simcluster.Node{c.AddStandalone("alone", next), brokertest.AddMember(c, "a", next)} {
			brokertest.WantFormat(t, nextFormat, nextFormat, n.Start())
			wantRefusedUnchanged(t, n)
		}
	})
}

func TestClusterInheritsTheVersionOfItsStandaloneBroker(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		n := brokertest.AddMember(c, "a")
		member := n.Config.Cluster
		n.Config.Cluster = nil
		brokertest.CreateStream(t, n.Start(), admin.StreamSpec{Name: brokertest.Named("s")})
		n.Config.Cluster = member
		restartAs(c, nextRelease, n)
		brokertest.WantFormat(t, brokertest.ThisFormat, nextFormat, n)
	})
}

// Release 0.2.0 ignores the marker and writes the formats of version 6.
func TestLogWithLaterFormatFinalizesItsVersion(t *testing.T) {
	for name, use := range map[string]func(*testing.T, *client.Client) error{
		"metadata": func(t *testing.T, c *client.Client) error {
			_, err := c.Publish(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Message{Headers: []client.Header{{Name: "h"}}})
			return err
		},
		"state": func(t *testing.T, c *client.Client) error {
			_, err := c.Group(brokertest.StreamOf("s"), "workers").Poll(brokertest.Bounded(t), 0, client.PollOptions{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				n := brokertest.NewCluster(t).AddStandalone("core")
				brokertest.MarkBaseline(t, n)
				brokertest.CreateStream(t, n.Start(), admin.StreamSpec{Name: brokertest.Named("s")})
				brokertest.PublishNumbers(t, n.Client(), "s", 0, 1)
				n.Stop()
				file := path.Join(simcluster.DataDir, datadir.CatalogFile)
				baseline, err := vfs.ReadFile(n.Disk(), file)
				testkit.Must(t, err)
				brokertest.WantFormat(t, int(capability.Baseline), brokertest.ThisFormat, n.Start())

				testkit.Must(t, use(t, n.Client()))
				n.Stop()
				testkit.Must(t, vfs.WriteFileAtomic(n.Disk(), file, baseline, 0o640))
				brokertest.MarkBaseline(t, n)
				brokertest.WantFormat(t, int(capability.Implicit), brokertest.ThisFormat, n.Start())
			})
		})
	}
}

// Release 0.1.0 removes segments without updating the inventory.
func TestRetentionDuringARollbackIsNotReportedAsLoss(t *testing.T) {
	t.Parallel()
	for _, baseline := range []bool{true, false} {
		testkit.Simulate(t, func(t *testing.T) {
			n := brokertest.NewCluster(t).AddStandalone("core", func(cfg *broker.Config) { cfg.Streams.SegmentBytes = 64 << 10 })
			if baseline {
				brokertest.MarkBaseline(t, n)
			}
			brokertest.CreateStream(t, n.Start(), admin.StreamSpec{Name: brokertest.Named("s")})
			c := n.Client()
			for range 6 {
				_, err := c.Publish(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Message{Payload: make([]byte, 40<<10)})
				testkit.Must(t, err)
			}
			n.Stop()
			logs, err := inventory.List(n.Disk(), simcluster.DataDir)
			if err != nil || len(logs) != 1 {
				t.Fatalf("the inventory lists %v, %v", logs, err)
			}
			found, err := seglog.Survey(n.Disk(), logs[0].Dir)
			testkit.Must(t, err)
			testkit.Must(t, n.Disk().Remove(path.Join(logs[0].Dir, fmt.Sprintf("%020d.log", found.First))))
			if err := logs[0].Check(); (err == nil) != baseline {
				t.Errorf("baseline %v: the check reports %v", baseline, err)
			}
		})
	}
}
