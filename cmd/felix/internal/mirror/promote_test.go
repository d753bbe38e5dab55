package mirror

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"felix.dev/felix/internal/mirrorstatus"
	"felix.dev/felix/internal/testkit"
)

func TestPromotionIsRepeatableAfterEachRequest(t *testing.T) {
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

func TestMirrorsInBothDirectionsFollowPromotions(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		forward, back := west.follow(east), east.follow(west)
		west.awaitRecordsOf(east)
		for range 2 {
			testkit.Must(t, west.mirrorOf(east).Promote(t.Context(), ordersName))
			west.publish("d")
			east.awaitRecordsOf(west)
			forward.await(mirrorstatus.Promoted, "")
			back.await(mirrorstatus.Copying, "")
			east, west, forward, back = west, east, back, forward
		}
	})
}

func TestForcedPromotionAndResync(t *testing.T) {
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
		east.follow(west).await(mirrorstatus.Stopped, "both clusters accept writes")
		testkit.Must(t, east.mirrorOf(west).Resync(t.Context(), ordersName))
		east.awaitRecordsOf(west)
		testkit.Must(t, east.mirrorOf(west).Promote(t.Context(), ordersName))
	})
}
