package broker_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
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
		n := addMember(newCluster(t), "a", withSmallWAL).Start()
		createStream(t, n, admin.StreamSpec{Name: named("durable"), Durability: "Durable"})
		createStream(t, n, admin.StreamSpec{Name: named("quorum"), Durability: "Quorum"})
		failFiles(n, faultfs.OpRename, ".snap")
		c := n.Client()
		var err error
		for i := 0; err == nil && i < 4*keysPerMiB; i++ {
			time.Sleep(time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			_, err = c.Publish(ctx, streamOf("quorum"), client.Message{Payload: []byte(memoryValue(i))})
			cancel()
		}
		expectReason(t, err, stream.ReasonMemoryFull, "write-ahead log of broker a")
		expectWALBlocked(t, n)
		n.Disk().Heal()
		awaitUnblocked(t, n)
	})
}
