package mirror

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/backup"
	"felix.dev/felix/internal/copy/objstore"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/keytable"
)

func TestPromotionIsRepeatableAfterEachRequest(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		for limit, interrupted := int64(1), true; interrupted; limit++ {
			east.publish("d")
			ctx, cancel := context.WithCancel(t.Context())
			var requests atomic.Int64
			count := func(r *http.Request) {
				if r.Method != http.MethodGet && requests.Add(1) == limit {
					cancel()
				}
			}
			err := west.observed(count).mirrorOf(east.observed(count)).Promote(ctx, ordersName)
			if interrupted = ctx.Err() != nil; !interrupted {
				testkit.Must(t, err)
			}
			cancel()
			testkit.Must(t, west.mirrorOf(east).Promote(t.Context(), ordersName))
			west.awaitRecordsOf(east)
			east, west = west, east
		}
		wantFailure(t, "publish to the former source", west.tryPublish("x"), "standby")
	})
}

func TestPrepareCompletesAnInterruptedPromotion(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		m := west.mirrorOf(east)
		p, err := m.describePair(t.Context(), ordersName)
		testkit.Must(t, err)
		_, err = m.Source.DemoteStream(t.Context(), ordersName, admin.DemoteRequest{Incarnation: p.src.Incarnation, Successor: p.dst.Incarnation})
		testkit.Must(t, err)
		testkit.Must(t, m.Prepare(t.Context(), ordersName))
		if err := west.tryPublish("d"); err != nil {
			t.Errorf("publish to the successor: got %v, want success", err)
		}
	})
}

func TestMirrorsInBothDirectionsFollowPromotions(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		forward, back := west.follow(east), east.follow(west)
		west.awaitRecordsOf(east)
		for range 2 {
			testkit.Must(t, west.mirrorOf(east).Promote(t.Context(), ordersName))
			west.publish("d")
			east.awaitRecordsOf(west)
			forward.await(mirrorstatus.Writable, "")
			back.await(mirrorstatus.Copying, "")
			east, west, forward, back = west, east, back, forward
		}
	})
}

func TestForcedPromotionWarnsOfMissingKeys(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		name, m := nameOf("table"), west.mirrorOf(east)
		table := keytable.New(t, name)
		east.create(table.Spec("Durable", time.Hour))
		table.Write(east.Client(), 100, "a", "b", "c", "d", "a")
		table.AwaitCompacted(east.api, 0)
		testkit.Must(t, m.Resync(t.Context(), name))
		p, err := m.describePair(t.Context(), name)
		testkit.Must(t, err)
		var latest atomic.Pointer[pair]
		latest.Store(&p)
		c := m.newShardCopy(newLimits(), &latest, 0)
		c.pageBytes = 1
		testkit.Must(t, c.transfer(t.Context(), func(context.Context, *page) (*page, error) { return nil, errCaughtUp }, func(*page) {}))
		store, err := objstore.Open(t.TempDir(), objstore.S3Options{})
		testkit.Must(t, err)
		defer store.Close()
		backups := &backup.Repository{Store: store, Now: time.Now, Progress: func(int) {}}
		_, err = backups.Create(t.Context(), west.api, backup.CreateOptions{})
		wantFailure(t, "back up the incomplete standby", err, "lacks keys until it has caught up")
		for _, want := range []bool{true, false} {
			plans, err := m.PreviewForce(t.Context(), name)
			testkit.Must(t, err)
			if got := strings.Join(plans[0].Effects, "; "); strings.Contains(got, "keys can be missing") != want {
				t.Errorf("preview: got %q, want a warning: %t", got, want)
			}
			testkit.Must(t, m.Prepare(t.Context(), name))
		}
		table.Verify(west.api)
		_, err = backups.Create(t.Context(), west.api, backup.CreateOptions{})
		testkit.Must(t, err)
	})
}

func TestForcedPromotionAndResync(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		east.publish("lost")
		m := west.mirrorOf(east)
		plans, err := m.PreviewForce(t.Context(), ordersName)
		testkit.Must(t, err)
		if got, want := plans[0].Effects[0], "at least 1 record"; !strings.Contains(got, want) {
			t.Errorf("preview: got %q, want %q", got, want)
		}
		stale, err := m.PreviewResync(t.Context(), ordersName)
		testkit.Must(t, err)
		east.Kill()
		wantFailure(t, "planned promotion", m.Promote(t.Context(), ordersName), "use --force")
		for range 2 {
			testkit.Must(t, m.ForcePromote(t.Context(), ordersName))
		}
		west.publish("d")
		east.Start()
		if err := stale.Apply(t.Context()); !errors.Is(err, errChanged) {
			t.Fatalf("resync previewed before the promotion: got %v, want %v", err, errChanged)
		}
		east.follow(west).await(mirrorstatus.Stopped, fencedReason)
		testkit.Must(t, east.mirrorOf(west).Resync(t.Context(), ordersName))
		east.awaitRecordsOf(west)
		testkit.Must(t, east.mirrorOf(west).Promote(t.Context(), ordersName))
	})
}

func TestFencedSourceRetainsItsRecordsAndNeverFollows(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		for range 3 { // each forced promotion reverses the last
			east.publish("not copied")
			want, err := east.records(t.Context())
			testkit.Must(t, err)
			m, back := west.mirrorOf(east), east.mirrorOf(west)
			wantFailure(t, "fence before the promotion", m.Fence(t.Context(), ordersName), "no forced promotion")
			testkit.Must(t, m.ForcePromote(t.Context(), ordersName))
			wantFailure(t, "fence the promoted stream", back.Fence(t.Context(), ordersName), "no forced promotion")
			testkit.Must(t, m.Fence(t.Context(), ordersName))
			wantFailure(t, "publish to the source", east.tryPublish("x"), "standby")
			wantFailure(t, "planned promotion", m.Promote(t.Context(), ordersName), "resync")
			wantFailure(t, "planned promotion of the source", back.Promote(t.Context(), ordersName), fencedReason)
			testkit.Must(t, m.Fence(t.Context(), ordersName))
			if got, err := east.records(t.Context()); !slices.Equal(got, want) {
				t.Fatalf("records of the source: got %v, %v, want %v", got, err, want)
			}
			east, west = west, east
		}
		testkit.Must(t, west.mirrorOf(east).Resync(t.Context(), ordersName))
		west.copyOnce(east)
	})
}

func TestResyncIsRepeatableAfterEachRequest(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		for limit, interrupted := int64(1), true; interrupted; limit++ {
			ctx, cancel := context.WithCancel(t.Context())
			var requests atomic.Int64
			err := west.observed(func(*http.Request) {
				if requests.Add(1) == limit {
					cancel()
				}
			}).mirrorOf(east).Resync(ctx, ordersName)
			if interrupted = ctx.Err() != nil; interrupted {
				err = west.mirrorOf(east).Resync(t.Context(), ordersName)
			}
			cancel()
			testkit.Must(t, err)
			west.copyOnce(east)
		}
	})
}
