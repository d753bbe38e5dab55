package storage

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const sizedLimit, sizedRecord = 2 << 20, 16 << 10

// sizedStream is a stream with one shard that is three quarters full.
type sizedStream struct {
	t    *testing.T
	node *simcluster.Node
}

func newSizedStream(t *testing.T, n *simcluster.Node, durability string) sizedStream {
	t.Helper()
	brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s"), Durability: durability, Retention: admin.Retention{MaxBytes: sizedLimit}})
	s := sizedStream{t, n}
	s.publish(96)
	return s
}

func (s sizedStream) publish(records int) {
	s.t.Helper()
	c := s.node.Client()
	defer c.Close()
	for i := range records {
		_, err := c.Publish(brokertest.Bounded(s.t), brokertest.StreamOf("s"), client.Message{Key: []byte(strconv.Itoa(i)), Payload: make([]byte, sizedRecord)})
		testkit.Must(s.t, err)
	}
}

func (s sizedStream) update(change admin.StreamChange) (admin.Stream, error) {
	return s.node.Admin().UpdateStream(brokertest.Bounded(s.t), brokertest.Named("s"), change)
}

// settled returns the stream after retention has had time to act.
func (s sizedStream) settled() admin.Stream {
	s.t.Helper()
	time.Sleep(15 * time.Second)
	st, err := s.node.Admin().Stream(brokertest.Bounded(s.t), brokertest.Named("s"))
	testkit.Must(s.t, err)
	return st
}

func (s sizedStream) wantNothingRemoved(after string) {
	s.t.Helper()
	if first := s.settled().Shards[0]; first.OldestOffset != 0 || first.NextOffset < 96 {
		s.t.Fatalf("after %s, shard 0 has offsets %d to %d, want 0 to at least 96", after, first.OldestOffset, first.NextOffset)
	}
}

func TestAddedShardsKeepRecordsWithinTheSizeLimit(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, name := range []string{"standalone/Memory", "standalone/Durable", "cluster/Durable", "cluster/Quorum"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				mode, durability, _ := strings.Cut(name, "/")
				var c *simcluster.Cluster
				if mode == "cluster" {
					c = brokertest.StartCluster(t)
				} else {
					c = brokertest.NewCluster(t)
					c.AddStandalone("core").Start()
				}
				s := newSizedStream(t, c.Nodes()[0], durability)
				for _, shards := range []uint32{2, 4} {
					if st, err := s.update(admin.StreamChange{Shards: &shards}); err != nil || len(st.Warnings) > 0 {
						t.Fatalf("update to %d shards: got %v and warnings %q, want neither", shards, err, st.Warnings)
					}
				}
				s.publish(8)
				s.wantNothingRemoved("adding shards")
				if durability != "Memory" {
					for _, n := range c.Nodes() {
						n.Stop()
						n.Start()
					}
					s.wantNothingRemoved("a restart")
				}

				var st admin.Stream
				for _, records := range []int{48, 160} {
					s.publish(records)
					st = s.settled()
					var retained uint64
					for _, k := range st.Shards {
						retained += (k.NextOffset - k.OldestOffset) * sizedRecord
					}
					if least, most := uint64(sizedLimit/2), uint64(sizedLimit+sizedLimit/10); retained < least || retained > most {
						t.Fatalf("after %d more records, the stream retains %d bytes, want %d to %d", records, retained, least, most)
					}
				}
				if st.ShardMaxBytes != 0 {
					t.Errorf("the limit of evenly filled shards is %d bytes, want equal shares", st.ShardMaxBytes)
				}
			})
		})
	}
}

func TestReadersAndFreeSpaceUseNoneOfAMemoryStreamsLimit(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newSizedStream(t, brokertest.StartCluster(t).Nodes()[0], "Memory")
		_, err := s.update(admin.StreamChange{Shards: new(uint32(16))})
		testkit.Must(t, err)
		s.publish(16)
		sub, err := s.node.Client().Subscribe(t.Context(), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
		testkit.Must(t, err)
		for range 96 {
			_, err := sub.Next(brokertest.Bounded(t))
			testkit.Must(t, err)
		}
		s.wantNothingRemoved("a read")
		var rings int64
		for _, k := range s.settled().Shards {
			rings += k.TailBytes
		}
		if rings <= sizedLimit {
			t.Errorf("size of the rings: got %d, want more than the limit of %d", rings, sizedLimit)
		}
	})
}

func TestAddedShardsThatWouldDiscardAreRefusedBeforeFinalizing(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core")
		brokertest.MarkBaseline(t, n)
		s := newSizedStream(t, n.Start(), "Durable")
		change := admin.StreamChange{Shards: new(uint32(4))}
		_, err := s.update(change)
		brokertest.WantSteeringError(t, err, admin.CodeRefused, "raise the retention size to 8388608 bytes")
		change.Retention = &admin.Retention{MaxBytes: 8388608}
		_, err = s.update(change)
		testkit.Must(t, err)
		s.wantNothingRemoved("following the advice")
	})
}

func TestRemovingTheLimitOfAMemoryStreamKeepsItsRecords(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core", func(c *broker.Config) { c.Streams.TailBytes = 1 << 20 })
		s := newSizedStream(t, n.Start(), "Memory")
		change := admin.StreamChange{Retention: &admin.Retention{}}
		_, err := s.update(change)
		brokertest.WantSteeringError(t, err, admin.CodeRefused, "set the tail size")
		change.TailBytes = new(int64(sizedLimit))
		_, err = s.update(change)
		testkit.Must(t, err)
		s.wantNothingRemoved("following the advice")
	})
}
