package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// awaitBroker waits until asked reports a state of node that satisfies want.
func awaitBroker(t *testing.T, asked *simcluster.Node, node, what string, want func(*admin.ClusterBroker) bool) {
	t.Helper()
	testkit.Retry(t, what, 500*time.Millisecond, func(ctx context.Context) error {
		status, err := parts.Of(asked.Broker()).ClusterAPI.ClusterStatus(ctx)
		if err == nil && !slices.ContainsFunc(status.Brokers, func(b admin.ClusterBroker) bool { return b.Node == node && want(&b) }) {
			err = fmt.Errorf("brokers: %+v", status.Brokers)
		}
		return err
	})
}

// setSegmentVersion overwrites the format version of a segment, and optionally corrects the header's checksum.
func setSegmentVersion(t *testing.T, n *simcluster.Node, path string, version uint16, checksum bool) {
	t.Helper()
	f, err := n.Disk().OpenFile(path, os.O_RDWR, 0)
	testkit.Must(t, err)
	defer f.Close()
	header := make([]byte, 64)
	_, err = f.ReadAt(header, 0)
	testkit.Must(t, err)
	binary.BigEndian.PutUint16(header[8:], version)
	if checksum {
		binary.BigEndian.PutUint32(header[60:], crc32.Checksum(header[:60], crc32.MakeTable(crc32.Castagnoli)))
	}
	_, err = f.WriteAt(header, 0)
	testkit.Must(t, err)
}

func TestClusterStatusReportsUnreadableShard(t *testing.T) {
	t.Parallel()
	for name, checksum := range map[string]bool{"newer format": true, "corrupt header": false} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				a := brokertest.AddMember(brokertest.NewCluster(t), "a", func(cfg *broker.Config) { cfg.Streams.SegmentBytes = 64 << 10 }).Start()
				brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Shards: 1})
				publisher := a.Client()
				for range 8 {
					_, err := publisher.Publish(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Message{Payload: make([]byte, 40<<10)})
					testkit.Must(t, err)
				}
				restart := func(version uint16, unreadable int) {
					a.Stop()
					segments := brokertest.Glob(a, "streams/*/*/s/*/0/*.log")
					if len(segments) < 3 {
						t.Fatalf("segments %v, want several", segments)
					}
					setSegmentVersion(t, a, slices.Min(segments), version, checksum)
					a.Start()
					awaitBroker(t, a, "a", "the broker reports that it is ready", func(b *admin.ClusterBroker) bool {
						if b.Facts == nil || !b.Facts.Ready {
							return false
						}
						if s := b.Facts.Shards; s == nil || s.Unreadable != unreadable || strings.Contains(s.Problem, "/s shard 0: ") != (unreadable > 0) {
							t.Errorf("version %d: %+v", version, s)
						}
						return true
					})
				}
				restart(9, 1)
				restart(1, 0)
			})
		})
	}
}

func TestTrimmedCorruptionIsNoLongerReported(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		a := brokertest.AddMember(brokertest.NewCluster(t), "a", func(cfg *broker.Config) { cfg.Streams.SegmentBytes = 64 << 10 }).Start()
		brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Shards: 1})
		ctx, c := brokertest.Bounded(t), a.Client()
		for range 8 {
			_, err := c.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: make([]byte, 40<<10)})
			testkit.Must(t, err)
		}
		a.Stop()
		a.Start() // empties the tail ring
		f, err := a.Disk().OpenFile(slices.Min(brokertest.Glob(a, "streams/*/*/s/*/0/*.log")), os.O_RDWR, 0)
		testkit.Must(t, err)
		_, err = f.WriteAt([]byte("corrupt"), 1000)
		testkit.Must(t, errors.Join(err, f.Close()))
		unreadable := func(n int) func(*admin.ClusterBroker) bool {
			return func(b *admin.ClusterBroker) bool {
				return b.Facts != nil && b.Facts.Shards != nil && b.Facts.Shards.Unreadable == n
			}
		}
		c = a.Client()
		if sub, err := c.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()}); err == nil {
			defer sub.Close()
		}
		awaitBroker(t, a, "a", "a subscriber finds the corruption", unreadable(1))
		_, err = c.Trim(ctx, brokertest.StreamOf("s"), client.Trim{Before: 7})
		testkit.Must(t, err)
		awaitBroker(t, a, "a", "the trim removes it", unreadable(0))
	})
}

func TestClusterStatusReportsWhyReplicaCannotSync(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		a, z := c.Node("a"), c.Node("z")
		lags := func(cause string) func(*admin.ClusterBroker) bool {
			return func(b *admin.ClusterBroker) bool { return strings.Contains(strings.Join(b.Because, "; "), cause) }
		}
		z.Disk().Inject(faultfs.Fault{Op: faultfs.OpOpen, Err: syscall.EACCES, Times: -1, Name: func(name string) bool { return strings.Contains(name, "/s/") }})
		brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum", Shards: 1})
		publisher := a.Client()
		testkit.Eventually(t, "a record is committed", func() bool {
			_, err := publisher.Publish(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Message{Payload: []byte("x")})
			return err == nil
		})
		awaitBroker(t, a, "z", "the cause of a failed apply", lags("permission denied"))

		z.Disk().Heal()
		c.AwaitInSync()
		z.Stop()
		z.Disk().Inject(faultfs.Fault{Op: faultfs.OpReadDir, Err: syscall.EIO, Times: -1, Name: func(name string) bool { return strings.Contains(name, "/raft/g1") }})
		z.Start()
		awaitBroker(t, a, "z", "the cause of a failed open", lags("input/output error"))
		z.Disk().Heal()
		c.AwaitInSync()
	})
}
