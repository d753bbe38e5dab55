package cluster

import (
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// Log messages of a survivor just before it records a recovery, and before it takes over the data groups.
const (
	recoveryBegins = "starting a forced recovery"
	recoveryMidway = "joined the cluster"
)

func stoppedCluster(t *testing.T) (id string, a, b, z *simcluster.Node) {
	t.Helper()
	c := brokertest.StartCluster(t)
	id = parts.Of(c.Node("a").Broker()).Cluster.State().Cluster()
	for _, n := range c.Nodes() {
		n.Kill()
	}
	return id, c.Node("a"), c.Node("b"), c.Node("z")
}

// pauseRecovery recovers from n until it logs the message. resume returns the result of the start.
func pauseRecovery(t *testing.T, n *simcluster.Node, id, message string) (resume func() error) {
	t.Helper()
	paused, resumed, started := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	n.Config.Cluster.Recover = &broker.Recovery{Cluster: id, Survivor: n.Name}
	n.Config.Log = slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.MessageKey && strings.HasPrefix(a.Value.String(), message) {
			close(paused)
			<-resumed
		}
		return a
	}}))
	go func() { started <- n.TryStart(10 * testkit.Timeout) }()
	select {
	case <-paused:
	case err := <-started:
		t.Fatalf("recover from %s: got %v, want the log message %q", n.Name, err, message)
	}
	resume = sync.OnceValue(func() error {
		close(resumed)
		return <-started
	})
	t.Cleanup(func() { _ = resume() }) // only needed after a failure
	return resume
}

func TestSecondSurvivorIsRefusedDuringARecovery(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		id, a, b, _ := stoppedCluster(t)
		resume := pauseRecovery(t, a, id, recoveryMidway)
		b.Config.Cluster.Recover = &broker.Recovery{Cluster: id, Survivor: b.Name}
		if err := b.TryStart(testkit.Timeout); !errors.Is(err, cluster.ErrRefused) || !strings.Contains(err.Error(), "Nothing was changed") {
			t.Errorf("second recovery: got %v, want it refused without changes", err)
		}
		testkit.Must(t, resume())
	})
}

func TestOnlyOneOfTwoSimultaneousRecoveriesFinishes(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		id, a, b, _ := stoppedCluster(t)
		resumeB := pauseRecovery(t, b, id, recoveryBegins)
		resumeA := pauseRecovery(t, a, id, recoveryMidway)
		if err := resumeB(); !errors.Is(err, cluster.ErrRefused) {
			t.Errorf("overtaken recovery: got %v, want it refused", err)
		}
		testkit.Must(t, resumeA())
	})
}

func TestOldMajorityWaitsDuringARecovery(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		id, a, b, z := stoppedCluster(t)
		resume := pauseRecovery(t, a, id, recoveryMidway)
		starts := []<-chan error{brokertest.StartInBackground(b), brokertest.StartInBackground(z)}
		time.Sleep(testkit.Timeout / 2)
		testkit.Must(t, resume())
		for _, started := range starts {
			if err := <-started; !errors.Is(err, cluster.ErrRemoved) {
				t.Errorf("start an old member: got %v, want it to wait until it is fenced", err)
			}
		}
	})
}

func TestOldMajorityStopsUnfencedWhenARecoveryResumes(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		id, a, b, z := stoppedCluster(t)
		resume := pauseRecovery(t, a, id, recoveryMidway)
		interrupted := a.SnapshotVolume()
		testkit.Must(t, resume())
		a.Stop()
		a.RestoreVolume(interrupted)
		brokertest.StartConcurrently(t, b, z)
		members := []*cluster.Cluster{parts.Of(b.Broker()).Cluster, parts.Of(z.Broker()).Cluster}
		resume = pauseRecovery(t, a, id, recoveryMidway)
		time.Sleep(10 * time.Second)
		for _, m := range members {
			if err := m.Err(); !errors.Is(err, cluster.ErrRefused) {
				t.Errorf("error of a running member: got %v, want it stopped by the recovery", err)
			}
		}
		b.Kill()
		z.Kill()
		testkit.Must(t, resume())
		a.Stop()
		brokertest.StartConcurrently(t, b, z)
	})
}
