package broker_test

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
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/inventory"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// The test build stands in for the next release.
const (
	thisRelease, nextRelease = "v1", "v2" + capability.TestBuild
	thisFormat               = int(capability.Latest)
)

var nextFormat = int(capability.Test.Version())

func restartAs(c *simcluster.Cluster, release string, nodes ...*simcluster.Node) {
	for _, n := range nodes {
		n.Stop()
		n.Config.Version = release
		n.Start()
		c.AwaitInSync()
	}
}

func wantFormat(t *testing.T, finalized, supported int, nodes ...*simcluster.Node) {
	t.Helper()
	for _, n := range nodes {
		if v, err := n.Admin().FormatVersions(t.Context()); err != nil || v.Finalized != finalized || v.Supported != supported {
			t.Fatalf("%s reports %+v, %v; want %d finalized and %d supported", n.Name, v, err, finalized, supported)
		}
	}
}

func useTestCapability(t *testing.T, n *simcluster.Node) error {
	_, _, err := n.Admin().CreateStream(t.Context(), admin.StreamSpec{Name: named(capability.TestStream)}, "")
	return err
}

func wantNotFinalized(t *testing.T, err error) {
	t.Helper()
	e, ok := errors.AsType[*admin.Error](err)
	if !ok || e.Code != admin.CodeRefused || e.Detail == nil || e.Detail.Reason != "not_finalized" || !strings.Contains(e.Message, "felix cluster finalize") {
		t.Fatalf("got %v, want an error that names the command", err)
	}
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
	if err := n.TryStart(testWait); err == nil || !strings.Contains(err.Error(), fmt.Sprint("finalized at format version ", nextFormat)) {
		t.Fatalf("start of an older release: %v", err)
	}
	if !maps.Equal(before, dataFiles(t, n, simcluster.DataDir)) {
		t.Fatal("the refused broker changed its data directory")
	}
}

func TestStandaloneUpgradeIsReversibleUntilFinalized(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, n := startCore(t)
		wantFormat(t, thisFormat, thisFormat, n)
		publishNumbers(t, n.Client(), "s", 0, 10)
		restartAs(c, nextRelease, n)
		wantFormat(t, thisFormat, nextFormat, n)
		wantNotFinalized(t, useTestCapability(t, n))
		restartAs(c, thisRelease, n)
		restartAs(c, nextRelease, n)

		_, err := n.Admin().Finalize(ctx, "")
		testkit.Must(t, err)
		n.PowerOff()
		wantRefusedUnchanged(t, n)
		restartAs(c, nextRelease, n)
		wantFormat(t, nextFormat, nextFormat, n)
		testkit.Must(t, useTestCapability(t, n))
		wantEnd(t, n.Client(), streamOf("s"), 0, 10)
	})
}

func TestClusterUpgradeIsReversibleUntilFinalized(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := startCluster(t)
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
		wantFormat(t, thisFormat, nextFormat, a, b, z)
		wantNotFinalized(t, useTestCapability(t, b))
		z.Stop()
		wantBlocked(a, "broker z is unreachable")
		restartAs(c, thisRelease, z)
		wantBlocked(z, fmt.Sprint("broker z supports only version ", thisFormat))
		restartAs(c, nextRelease, z)

		_, err := b.Admin().Finalize(t.Context(), "")
		testkit.Must(t, err)
		z.PowerOff()
		wantRefusedUnchanged(t, z)
		instance := func() string {
			registered, _ := a.Broker().Cluster().State().Broker("z")
			return registered.Instance
		}
		before := instance()
		z.ReplaceVolume()
		if err := z.TryStart(testWait); err == nil || !strings.Contains(err.Error(), "cannot join") || instance() != before {
			t.Fatalf("an older release with a new volume replaced instance %s with %s: %v", before, instance(), err)
		}
		restartAs(c, nextRelease, z)
		wantFormat(t, nextFormat, nextFormat, a, b, z)
		testkit.Must(t, useTestCapability(t, z))
	})
}

func TestNewDeploymentsStartFinalized(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, next := newCluster(t), func(cfg *broker.Config) { cfg.Version = nextRelease }
		for _, n := range []*simcluster.Node{c.AddStandalone("alone", next), addMember(c, "a", next)} {
			wantFormat(t, nextFormat, nextFormat, n.Start())
			wantRefusedUnchanged(t, n)
		}
	})
}

func TestClusterInheritsTheVersionOfItsStandaloneBroker(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t)
		n := addMember(c, "a")
		member := n.Config.Cluster
		n.Config.Cluster = nil
		createStream(t, n.Start(), admin.StreamSpec{Name: named("s")})
		n.Config.Cluster = member
		restartAs(c, nextRelease, n)
		wantFormat(t, thisFormat, nextFormat, n)
	})
}

// markBaseline gives a stopped standalone broker the marker that an upgrade from bd82a1b leaves.
func markBaseline(t *testing.T, n *simcluster.Node) {
	t.Helper()
	testkit.Must(t, vfs.MkdirAllSync(n.Disk(), simcluster.DataDir, 0o750))
	testkit.Must(t, vfs.WriteFileAtomic(n.Disk(), path.Join(simcluster.DataDir, "unfinalized"), nil, 0o640))
}

// Release eedd0898 ignores the marker and writes the formats of version 6.
func TestLogWithLaterFormatFinalizesItsVersion(t *testing.T) {
	for name, use := range map[string]func(*testing.T, *client.Client) error{
		"metadata": func(t *testing.T, c *client.Client) error {
			_, err := c.Publish(bounded(t), streamOf("s"), client.Message{Headers: []client.Header{{Name: "h"}}})
			return err
		},
		"state": func(t *testing.T, c *client.Client) error {
			_, err := c.Group(streamOf("s"), "workers").Poll(bounded(t), 0, client.PollOptions{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				n := newCluster(t).AddStandalone("core")
				markBaseline(t, n)
				createStream(t, n.Start(), admin.StreamSpec{Name: named("s")})
				publishNumbers(t, n.Client(), "s", 0, 1)
				n.Stop()
				file := path.Join(simcluster.DataDir, datadir.CatalogFile)
				baseline, err := vfs.ReadFile(n.Disk(), file)
				testkit.Must(t, err)
				wantFormat(t, int(capability.Baseline), thisFormat, n.Start())

				testkit.Must(t, use(t, n.Client()))
				n.Stop()
				testkit.Must(t, vfs.WriteFileAtomic(n.Disk(), file, baseline, 0o640))
				markBaseline(t, n)
				wantFormat(t, int(capability.Implicit), thisFormat, n.Start())
			})
		})
	}
}

// Release bd82a1b removes segments without updating the inventory.
func TestRetentionDuringARollbackIsNotReportedAsLoss(t *testing.T) {
	t.Parallel()
	for _, baseline := range []bool{true, false} {
		testkit.Simulate(t, func(t *testing.T) {
			n := newCluster(t).AddStandalone("core", func(cfg *broker.Config) { cfg.Streams.SegmentBytes = 64 << 10 })
			if baseline {
				markBaseline(t, n)
			}
			createStream(t, n.Start(), admin.StreamSpec{Name: named("s")})
			c := n.Client()
			for range 6 {
				_, err := c.Publish(bounded(t), streamOf("s"), client.Message{Payload: make([]byte, 40<<10)})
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

// createBaselineStream gives a stopped member the data of a standalone broker in the baseline format, with one stream.
func createBaselineStream(t *testing.T, n *simcluster.Node, name string) {
	t.Helper()
	member := n.Config.Cluster
	n.Config.Cluster = nil
	markBaseline(t, n)
	createStream(t, n.Start(), admin.StreamSpec{Name: named(name)})
	n.Stop()
	n.Config.Cluster = member
}
