package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/peer/pki"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/rules/problem"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// problemsOf returns "REASON OBJECT" for each problem that a broker lists.
func problemsOf(t *testing.T, n *simcluster.Node) (names []string) {
	t.Helper()
	list, err := n.Admin().Problems(brokertest.Bounded(t))
	testkit.Must(t, err)
	for _, p := range list.Problems {
		names = append(names, string(p.Reason)+" "+p.Object)
	}
	return names
}

// awaitProblems waits up to 70 s until a broker lists the wanted problems among others, or none if none is wanted. It
// then checks that the gauge and the readiness probe agree.
func awaitProblems(t *testing.T, n *simcluster.Node, want ...string) {
	t.Helper()
	for deadline := time.Now().Add(70 * time.Second); ; time.Sleep(2 * time.Second) {
		got := problemsOf(t, n)
		missing := slices.ContainsFunc(want, func(name string) bool { return !slices.Contains(got, name) })
		if !missing && (len(want) > 0 || len(got) == 0) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("problems of %s: got %q, want %q", n.Name, got, want)
		}
	}
	checks := parts.Of(n.Broker()).Readiness(t.Context())
	if slices.ContainsFunc(checks, func(c admin.Check) bool { return !c.Ready }) {
		t.Errorf("readiness of %s: got %+v, want it to stay ready", n.Name, checks)
	}
	for _, name := range want {
		reason, _, _ := strings.Cut(name, " ")
		if brokertest.Metric(t, n, "felix_problems{"+reason+"}") == 0 || !strings.Contains(checks[len(checks)-1].Message, reason) {
			t.Errorf("gauge and readiness of %s: got 0 or %+v, want %s", n.Name, checks, reason)
		}
	}
}

func awaitReady(t *testing.T, n *simcluster.Node) {
	t.Helper()
	testkit.Eventually(t, n.Name+" is ready", func() bool { return parts.Of(n.Broker()).ClusterCheck().Ready })
}

// createSpreadStream creates the Durable stream d with a shard on every broker.
func createSpreadStream(t *testing.T, c *simcluster.Cluster) {
	t.Helper()
	brokertest.CreateStream(t, c.Node("a"), admin.StreamSpec{Name: brokertest.Named("d"), Durability: "Durable", Shards: 3})
}

// publishUntilStopped publishes to every shard of d twice a second, and ignores errors.
func publishUntilStopped(t *testing.T, through *simcluster.Node) (stop func()) {
	c, done := through.Client(), make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		defer close(done)
		for i := 0; ctx.Err() == nil; i++ {
			attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
			_, _ = c.Publish(attempt, brokertest.StreamOf("d"), client.Message{Key: fmt.Append(nil, i), Payload: []byte("x")})
			cancel()
			time.Sleep(500 * time.Millisecond)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// reissue replaces a broker's peer certificate with one that is valid for the given time from now.
func reissue(t *testing.T, n *simcluster.Node, validFor time.Duration) {
	t.Helper()
	dir := filepath.Dir(n.Config.Cluster.CertFile)
	testkit.Must(t, pki.IssueFor(filepath.Join(dir, "..", "ca"), dir, n.Name, time.Now(), validFor))
}

func TestLastingFaultsAreListedUntilTheyEnd(t *testing.T) {
	t.Parallel()
	type faultFunc func(t *testing.T, c *simcluster.Cluster, a, b, z *simcluster.Node) (heal func())
	for _, c := range []struct {
		name  string
		soak  bool
		fault faultFunc
	}{
		{"cut-off broker", false, func(t *testing.T, c *simcluster.Cluster, a, b, z *simcluster.Node) func() {
			c.Net.Cut("z", "a")
			c.Net.Cut("z", "b")
			awaitProblems(t, z, "broker_isolated broker/z", "no_majority group/0")
			awaitProblems(t, a, "broker_down broker/z", "under_replicated group/1", "shard_unavailable stream/dev/default/d")
			return c.Net.HealAll
		}},
		{"expired peer certificate", false, func(t *testing.T, c *simcluster.Cluster, a, b, z *simcluster.Node) func() {
			reissue(t, z, 20*time.Second)
			awaitProblems(t, a, "certificate_expiring certificate/z/peer")
			if got := brokertest.Metric(t, z, "felix_peer_certificate_expiry_timestamp_seconds") - float64(time.Now().Unix()); got < 0 || got > 20 {
				t.Errorf("seconds until the expiry in the metric: got %v, want 0 to 20", got)
			}
			awaitProblems(t, a, "certificate_expired certificate/z/peer", "peer_unreachable broker/z")
			for _, got := range brokertest.SteeredStatus(t, a).Brokers {
				if want := got.Node == "z"; got.CanStop != want {
					t.Errorf("CanStop of %s: got %t, want %t", got.Node, got.CanStop, want)
				}
			}
			return func() { reissue(t, z, pki.NodeFor) }
		}},
		{"untrusted peer certificate", true, func(t *testing.T, c *simcluster.Cluster, a, b, z *simcluster.Node) func() {
			other := t.TempDir()
			testkit.Must(t, pki.CreateCA(filepath.Join(other, "ca"), time.Now()))
			testkit.Must(t, pki.Issue(filepath.Join(other, "ca"), other, "z", time.Now()))
			testkit.Must(t, os.Rename(pki.In(other).Cert, z.Config.Cluster.CertFile))
			testkit.Must(t, os.Rename(pki.In(other).Key, z.Config.Cluster.KeyFile))
			stop := publishUntilStopped(t, a) // forwarding needs a new connection, and status reports do not
			defer stop()
			awaitProblems(t, b, "peer_unreachable broker/z")
			return func() { reissue(t, z, pki.NodeFor) }
		}},
		{"partial partition", true, func(t *testing.T, c *simcluster.Cluster, a, b, z *simcluster.Node) func() {
			c.Net.Cut("b", "z")
			awaitProblems(t, a, "peer_unreachable broker/b", "peer_unreachable broker/z")
			awaitProblems(t, b, "peer_unreachable broker/z")
			return c.Net.HealAll
		}},
		{"one-way partition", true, func(t *testing.T, c *simcluster.Cluster, a, b, z *simcluster.Node) func() {
			c.Net.CutOneWay("b", "z")
			awaitProblems(t, a, "peer_unreachable broker/z")
			return c.Net.HealAll
		}},
		{"full disk", true, func(t *testing.T, c *simcluster.Cluster, a, b, z *simcluster.Node) func() {
			z.Disk().SetFree(0)
			stop := publishUntilStopped(t, a)
			defer stop()
			awaitProblems(t, a, "disk_full broker/z")
			return z.Disk().Heal
		}},
		{"hung disk", true, func(t *testing.T, c *simcluster.Cluster, a, b, z *simcluster.Node) func() {
			_, release := z.Disk().Hold(faultfs.OpDatasync, nil)
			t.Cleanup(release)
			stop := publishUntilStopped(t, a)
			defer stop()
			awaitProblems(t, a, "disk_failing broker/z")
			awaitProblems(t, z, "disk_failing broker/z")
			return release
		}},
		{"wrong clock", true, func(t *testing.T, c *simcluster.Cluster, a, b, z *simcluster.Node) func() {
			z.StepClock(3 * time.Hour)
			awaitProblems(t, a, "clock_wrong broker/z")
			return func() { z.StepClock(-3 * time.Hour) }
		}},
		{"drain of a dead owner", true, func(t *testing.T, c *simcluster.Cluster, a, b, z *simcluster.Node) func() {
			z.Kill()
			testkit.Eventually(t, "z is draining", func() bool { return a.Admin().DrainBroker(t.Context(), "z", "") == nil })
			awaitProblems(t, a, "drain_blocked broker/z")
			return func() {
				testkit.Must(t, a.Admin().UndrainBroker(t.Context(), "z", ""))
				awaitReady(t, z.Start())
			}
		}},
		{"drain without space", true, func(t *testing.T, c *simcluster.Cluster, a, b, z *simcluster.Node) func() {
			publisher := a.Client()
			for i := range 60 {
				_, err := publisher.Publish(t.Context(), brokertest.StreamOf("d"), client.Message{Key: fmt.Append(nil, i), Payload: make([]byte, 256<<10)})
				testkit.Must(t, err)
			}
			a.Disk().SetFree(3 << 20)
			b.Disk().SetFree(3 << 20)
			time.Sleep(20 * time.Second) // for a measurement
			testkit.Must(t, a.Admin().DrainBroker(t.Context(), "z", ""))
			awaitProblems(t, b, "drain_blocked broker/z")
			return func() {
				a.Disk().Heal()
				b.Disk().Heal()
			}
		}},
		{"lost shard", true, func(t *testing.T, c *simcluster.Cluster, a, b, z *simcluster.Node) func() {
			z.Kill()
			z.ReplaceVolume()
			awaitReady(t, z.Start())
			awaitProblems(t, a, "shard_lost stream/dev/default/d")
			return func() { testkit.Must(t, a.Broker().Admin().DeleteStream(t.Context(), brokertest.Named("d"))) }
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			testkit.Long(t)
			if c.soak {
				testkit.SoakOnly(t)
			}
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				cluster := brokertest.StartCluster(t)
				createSpreadStream(t, cluster)
				for _, n := range cluster.Nodes() {
					awaitReady(t, n)
				}
				heal := c.fault(t, cluster, cluster.Node("a"), cluster.Node("b"), cluster.Node("z"))
				heal()
				for _, n := range cluster.Nodes() {
					awaitProblems(t, n)
				}
			})
		})
	}
}

func TestRollingRestartListsNothingCritical(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		createSpreadStream(t, c)
		watch := func(d time.Duration) {
			for range d / (2 * time.Second) {
				for _, n := range c.Nodes() {
					if !n.Running() {
						continue
					}
					for _, name := range problemsOf(t, n) {
						if !strings.HasPrefix(name, string(problem.BrokerDown)) && !strings.HasPrefix(name, string(problem.UnderReplicated)) {
							t.Fatalf("problem of %s during a rolling restart: got %s, want only broker_down and under_replicated", n.Name, name)
						}
					}
				}
				time.Sleep(2 * time.Second)
			}
		}
		for i, n := range c.Nodes() {
			n.Stop()
			watch(time.Duration(2+i*10) * time.Second)
			n.Start()
			watch(2 * time.Second)
			c.AwaitInSync()
		}
		watch(20 * time.Second)
		for _, n := range c.Nodes() {
			awaitReady(t, n)
			awaitProblems(t, n)
		}
	})
}

func TestStandaloneBrokerAndRelayListTheirProblems(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		core := c.AddStandalone("core").Start()
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("d"), Durability: "Durable"})
		relay := c.AddRelay("edge", []*simcluster.Node{core}).Start()
		sub, err := relay.Client().Subscribe(t.Context(), brokertest.StreamOf("d"), client.SubscribeConfig{})
		testkit.Must(t, err)
		defer sub.Close()
		awaitProblems(t, relay)
		awaitProblems(t, core)

		core.Disk().SetFree(10 << 20)
		awaitProblems(t, core, "disk_filling broker/core")
		core.Disk().Heal()

		_, release := core.Disk().Hold(faultfs.OpDatasync, nil)
		t.Cleanup(release)
		stop := publishUntilStopped(t, core)
		awaitProblems(t, core, "disk_failing broker/core")
		release()
		stop()
		awaitProblems(t, core)

		c.Net.Cut("core", "edge")
		awaitProblems(t, relay, "upstream_unavailable broker/edge")
		c.Net.HealAll()
		awaitProblems(t, relay)
	})
}

func TestIdleStreamStopsReportingAFullDisk(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core").Start()
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("d"), Durability: "Durable"})
		n.Disk().Inject(faultfs.Fault{Op: faultfs.OpWrite, Err: syscall.ENOSPC, Times: -1, Name: brokertest.InStream("d")})
		if err := brokertest.PublishOnce(n.Broker(), "d"); err == nil {
			t.Fatal("publish to a full disk: got no error, want one")
		}
		awaitProblems(t, n, "disk_full stream/dev/default/d")
		n.Disk().Heal()
		awaitProblems(t, n)
	})
}

// A broker applies its catalog only once a leader has confirmed the log, so it knows no groups and no other brokers.
func TestBrokerThatRestartsAloneReportsNoMajority(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		cluster := brokertest.StartCluster(t)
		for _, n := range cluster.Nodes() {
			awaitReady(t, n)
		}
		for _, n := range cluster.Nodes() {
			n.Kill()
		}
		a := cluster.Node("a")
		a.Launch()
		time.Sleep(30 * time.Second)
		list, err := a.Admin().Problems(brokertest.Bounded(t))
		testkit.Must(t, err)
		namesVoters := func(p admin.Problem) bool {
			return p.Reason == problem.NoMajority && strings.Contains(p.Cause, "the voters are a, b, z")
		}
		if !slices.ContainsFunc(list.Problems, namesVoters) {
			t.Errorf("problems of a: got %+v, want no_majority with the voters a, b and z", list.Problems)
		}

		cluster.Node("b").Launch()
		cluster.Node("z").Launch()
		testkit.Eventually(t, "a has started", func() bool { return a.Broker() != nil })
		awaitReady(t, a)
		awaitProblems(t, a)
	})
}
