package mirror

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/testkit"
)

var resultsName = nameOf("results")

// process stores a result and then commits the Kafka group of "orders".
func (r *region) process(offset int64) {
	r.t.Helper()
	c := r.Client()
	defer c.Close()
	processWith(r.t, c, offset)
}

func processWith(t *testing.T, c *client.Client, offset int64) {
	t.Helper()
	_, err := c.Publish(t.Context(), client.Stream{Namespace: "default", Name: "results"}, client.Message{Payload: []byte("result")})
	testkit.Must(t, err)
	_, err = c.Request(t.Context(), &wire.KafkaOffsetCommit{GroupRef: wire.GroupRef{StreamRef: ordersRef, Group: "k"}, Offset: offset}, nil)
	testkit.Must(t, err)
}

// kafkaPosition returns the position of the Kafka group of "orders", or 0 if there is none.
func (r *region) kafkaPosition() (sum uint64) {
	r.t.Helper()
	list, err := r.api.ConsumerGroups(r.t.Context(), admin.ConsumerGroupQuery{Stream: "orders", Group: "kafka:k"})
	testkit.Must(r.t, err)
	for _, g := range list.Groups {
		for _, shard := range g.Shards {
			sum += shard.Committed
		}
	}
	return sum
}

func (r *region) wantPositionLater(operation string, want uint64) {
	r.t.Helper()
	time.Sleep(3 * groupInterval)
	if got := r.kafkaPosition(); got != want {
		r.t.Fatalf("position %s: got %d, want %d", operation, got, want)
	}
}

// stalled returns a view of the region in which the imports to a path wait while stall is set.
func (r *region) stalled(path string, stall *atomic.Bool) *region {
	return r.observed(func(req *http.Request) {
		for stall.Load() && req.Method == http.MethodPost && strings.Contains(req.URL.Path, path) {
			if sleep.For(req.Context(), time.Second) != nil {
				return
			}
		}
	})
}

func TestPositionsWaitForNewStreamsAndShards(t *testing.T) {
	testkit.Raced(t)
	for name, c := range map[string]struct {
		path   string
		before bool // whether the stream exists before the mirror runs
	}{"pending stream": {"/v1/standbys", false}, "new stream": {"/results/shards/0/log", false}, "added shard": {"/results/shards/1/log", true}} {
		t.Run(name, func(t *testing.T) {
			withRegions(t, func(t *testing.T, east, west *region) {
				if c.before {
					east.create(admin.StreamSpec{Name: resultsName})
				}
				var stall atomic.Bool
				west.stalled(c.path, &stall).follow(east)
				testkit.Must(t, east.commitKafkaOffset(1, 0))
				west.wantPositionLater("before the results", 1)
				if stall.Store(true); c.before {
					_, err := east.api.UpdateStream(t.Context(), resultsName, admin.StreamChange{Shards: new(uint32(2))})
					testkit.Must(t, err)
				} else {
					east.create(admin.StreamSpec{Name: resultsName})
				}
				publisher := east.Client()
				for _, key := range "abcdef" {
					_, err := publisher.Publish(t.Context(), client.Stream{Namespace: "default", Name: "results"}, client.Message{Key: []byte{byte(key)}})
					testkit.Must(t, err)
				}
				testkit.Must(t, east.commitKafkaOffset(3, 0))
				west.wantPositionLater("without the results", 1)
				stall.Store(false)
				west.wantPositionLater("with the results", 3)
			})
		})
	}
}

func TestPositionsAdvanceUnderASteadyLag(t *testing.T) {
	testkit.Long(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		east.create(admin.StreamSpec{Name: resultsName})
		west.observed(func(req *http.Request) {
			if strings.HasSuffix(req.URL.Path, "/results/shards/0/log") {
				_ = sleep.For(req.Context(), 4*time.Second) // the request checks the context
			}
		}).follow(east)
		const seconds, maxDelay = 60, 35
		c := east.Client()
		for i := range int64(seconds) {
			_, err := c.Publish(t.Context(), ordersStream, client.Message{})
			testkit.Must(t, err)
			processWith(t, c, i+1)
			time.Sleep(time.Second)
			if i < 2 {
				continue // the standbys are being created
			}
			position := west.kafkaPosition()
			st, err := west.api.Stream(t.Context(), resultsName)
			testkit.Must(t, err)
			if results := st.Shards[0].NextOffset; position > results || int64(position) < i-maxDelay {
				t.Fatalf("position after %ds: got %d, want between %d and the %d results", i+1, position, i-maxDelay, results)
			}
		}
	})
}

// A forced promotion opens one stream after another, while the mirror still holds positions.
func TestPromotedResultsDoNotReleaseHeldPositions(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		east.create(admin.StreamSpec{Name: resultsName})
		var stall atomic.Bool
		west.stalled("/results/shards/0/log", &stall).follow(east)
		east.process(1)
		west.wantPositionLater("with its result", 1)
		stall.Store(true)
		east.process(2)
		west.wantPositionLater("without its result", 1)
		east.Kill()
		testkit.Must(t, west.mirrorOf(east).ForcePromote(t.Context(), resultsName))
		west.wantPositionLater("after the promotion of the results", 1)
	})
}

func TestStoppedStreamHoldsPositionsBack(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		ctx := t.Context()
		east.create(admin.StreamSpec{Name: resultsName})
		west.copyGroupsOnce(east)
		testkit.Must(t, east.api.DeleteStream(ctx, resultsName))
		east.create(admin.StreamSpec{Name: resultsName})
		east.process(2)
		p := west.follow(east)
		west.wantPositionLater("beside a stopped stream", 0)

		m := west.mirrorOf(east)
		all, err := m.Status(ctx)
		testkit.Must(t, err)
		m.Streams = []admin.Name{ordersName}
		var notice string
		if _, err := m.Status(adminretry.WithNotices(ctx, func(text string) { notice += text })); err != nil || !strings.Contains(notice, "results is not being copied") {
			t.Errorf("status of one stream: got the notice %q and error %v, want one about the stopped stream", notice, err)
		}
		for kind, report := range map[string]mirrorstatus.Report{"running mirror": p.report(), "all streams": all} {
			const want = "held back by dev/default/results, which is Stopped"
			if got := report.Streams[0]; !strings.Contains(got.Reason, want) || got.PositionsHeldBy != resultsName.String() {
				t.Errorf("status of %s: got %+v, want %q", kind, got, want)
			}
		}
		testkit.Must(t, m.Resync(ctx, resultsName))
		west.wantPositionLater("after the resync", 2)
		if got := p.report().Streams[0]; got.PositionsHeldBy != "" || got.Reason != "" {
			t.Errorf("status after the resync: got %+v, want no reason", got)
		}
	})
}

func TestFailingStreamIsNamedInTheStatus(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		east.create(admin.StreamSpec{Name: resultsName})
		var stall atomic.Bool
		p := west.stalled("/results/shards/0/log", &stall).follow(east)
		west.awaitRecordsOf(east)
		stall.Store(true)
		east.process(1)
		time.Sleep(2 * requestTimeout)
		once, err := west.mirrorOf(east).Status(t.Context())
		testkit.Must(t, err)
		for kind, report := range map[string]mirrorstatus.Report{"running mirror": p.report(), "command": once} {
			if got := report.Streams[0]; got.State != mirrorstatus.Copying || got.PositionsHeldBy != resultsName.String() {
				t.Errorf("status of the %s: got %+v, want Copying with positions held by %s", kind, got, resultsName)
			}
		}
	})
}

func TestUncopiedStreamsDoNotHoldPositionsBack(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		ctx, m := t.Context(), west.mirrorOf(east)
		for _, name := range []string{"deleted", "promoted", "unselected"} {
			east.create(admin.StreamSpec{Name: nameOf(name)})
		}
		east.create(admin.StreamSpec{Name: nameOf("memory"), Durability: "Memory"})
		west.copyGroupsOnce(east)
		east.create(admin.StreamSpec{Name: nameOf("unrelated")})
		west.create(admin.StreamSpec{Name: nameOf("unrelated")})
		testkit.Must(t, m.Promote(ctx, nameOf("promoted")))
		for _, name := range []string{"deleted", "unselected", "memory", "unrelated"} {
			_, err := east.Client().Publish(ctx, client.Stream{Namespace: "default", Name: name}, client.Message{Payload: []byte("x")})
			testkit.Must(t, err)
		}
		testkit.Must(t, errors.Join(east.api.DeleteStream(ctx, nameOf("deleted")), east.commitKafkaOffset(2, 0)))
		p := west.follow(east, ordersName, nameOf("deleted"), nameOf("promoted"), nameOf("memory"), nameOf("unrelated"), nameOf("absent"))
		west.wantPositionLater("beside streams that are not copied", 2)
		for _, s := range p.report().Streams {
			if s.PositionsHeldBy != "" {
				t.Errorf("status: got %+v, want no held positions", s)
			}
		}
	})
}

func TestRoundsHoldLimitedPagesAndReachEveryShard(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		const shards = 3 * maxChores
		ctx, name := t.Context(), nameOf("wide")
		east.create(admin.StreamSpec{Name: name, Shards: shards})
		west.copyGroupsOnce(east)
		m := west.mirrorOf(east)
		p, err := m.describePair(ctx, name)
		testkit.Must(t, err)
		c := &positionCopy{runner: &runner{Mirror: m, limits: newLimits()}, maxBytes: 1}
		var latest atomic.Pointer[pair]
		latest.Store(&p)
		var followers []*shardFollower
		for i := range shards {
			ref := wire.GroupRef{StreamRef: wire.StreamRef{TenantID: name.Tenant, Namespace: name.Namespace, Stream: name.Stream}, Shard: uint32(i), Group: "k"}
			_, err := east.Client().Request(ctx, &wire.KafkaOffsetCommit{GroupRef: ref}, nil)
			testkit.Must(t, err)
			f := &shardFollower{shardCopy: m.newShardCopy(c.limits, &latest, i)}
			f.imported.Store(new(page))
			followers = append(followers, f)
		}
		read := map[*shardFollower]bool{}
		testkit.Retry(t, "read every shard", time.Millisecond, func(ctx context.Context) error {
			pages, complete := c.readPages(ctx, followers)
			if len(pages) > maxChores+1 || complete {
				t.Fatalf("read pages beyond the limit: got %d and complete %t, want at most %d and false", len(pages), complete, maxChores+1)
			}
			for _, page := range pages {
				read[page.shard] = true
			}
			if len(read) < shards {
				return fmt.Errorf("got %d shards, want %d", len(read), shards)
			}
			return nil
		})
	})
}
