package storage

import (
	"context"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// withSmallWAL configures one data group, whose log is compacted after smallWALBytes.
func withSmallWAL(cfg *broker.Config) {
	cfg.Cluster.Groups, cfg.Tuning.TrailingBytes, cfg.Tuning.WALFileBytes, cfg.Tuning.WALMaxBytes = 1, 64<<10, smallWALBytes/4, smallWALBytes
}

// failFiles makes an operation fail for the paths that contain part.
func failFiles(n *simcluster.Node, op faultfs.Op, part string) {
	n.Disk().Inject(faultfs.Fault{Op: op, Times: -1, Name: func(name string) bool { return strings.Contains(name, part) }})
}

func TestFailingSnapshotsLimitTheWriteAheadLog(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.AddMember(brokertest.NewCluster(t), "a", withSmallWAL).Start()
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("durable"), Durability: "Durable"})
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("quorum"), Durability: "Quorum"})
		failFiles(n, faultfs.OpRename, ".snap")
		c := n.Client()
		var err error
		for i := 0; err == nil && i < 4*brokertest.KeysPerMiB; i++ {
			time.Sleep(time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			_, err = c.Publish(ctx, brokertest.StreamOf("quorum"), client.Message{Payload: []byte(brokertest.MemoryValue(i))})
			cancel()
		}
		brokertest.ExpectReason(t, err, stream.ReasonMemoryFull, "write-ahead log of broker a")
		expectWALBlocked(t, n)
		n.Disk().Heal()
		awaitUnblocked(t, n)
	})
}

func TestLargeSnapshotsWaitForFinalizationWithoutBlockingWrites(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.AddMember(brokertest.NewCluster(t), "a", withSmallWAL, func(cfg *broker.Config) { cfg.Tuning.LargeSnapshotBytes = 1 })
		member := n.Config.Cluster
		n.Config.Cluster = nil
		brokertest.MarkBaseline(t, n)
		brokertest.CreateStream(t, n.Start(), admin.StreamSpec{Name: brokertest.Named("durable"), Durability: "Durable"})
		n.Stop()
		n.Config.Cluster = member
		brokertest.CreateStream(t, n.Start(), admin.StreamSpec{Name: brokertest.Named("quorum"), Durability: "Quorum"})
		c := n.Client()
		for i := range 4 * brokertest.KeysPerMiB {
			time.Sleep(time.Second)
			_, err := c.Publish(t.Context(), brokertest.StreamOf("quorum"), client.Message{Payload: []byte(brokertest.MemoryValue(i))})
			testkit.Must(t, err)
		}
		testkit.Must(t, brokertest.PublishOnce(n.Broker(), "durable"))
		if got := brokertest.Glob(n, "raft/g*/*.snap"); len(got) > 0 {
			t.Fatalf("snapshots before finalizing: got %v, want none", got)
		}
		time.Sleep(2 * time.Minute)
		status, err := n.Admin().ClusterStatus(t.Context())
		testkit.Must(t, err)
		if got := status.Brokers[0].Facts.Failing; len(got) != 1 || !strings.Contains(got[0].Error, "felix cluster finalize") {
			t.Errorf("failing tasks: got %v, want one that names the finalize command", got)
		}
		_, err = n.Admin().Finalize(t.Context(), "")
		testkit.Must(t, err)
		awaitUnblocked(t, n)
	})
}
