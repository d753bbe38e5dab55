package admin

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func (f *fakeCluster) Rebalance(_ context.Context, dryRun bool) (Rebalance, error) {
	return Rebalance{Ratio: 2}, f.record("plan %v", dryRun)
}

func (f *fakeCluster) StartRebalance(context.Context) error { return f.record("start") }

func (f *fakeCluster) CancelRebalance(context.Context) error { return f.record("cancel") }

func (f *fakeCluster) PinShard(_ context.Context, n Name, shard uint32, req PinRequest) error {
	return f.record("pin %s %d %s %v", n.Stream, shard, req.To, req.DropRecords)
}

func (f *fakeCluster) UnpinShard(_ context.Context, n Name, shard uint32) error {
	return f.record("unpin %s %d", n.Stream, shard)
}

func (f *fakeCluster) PinLeader(_ context.Context, group uint32, to string) error {
	return f.record("pin %d %s", group, to)
}

func (f *fakeCluster) UnpinLeader(_ context.Context, group uint32) error {
	return f.record("unpin %d", group)
}

func changePlacement(ctx context.Context, c *Client) []error {
	return []error{
		c.StartRebalance(ctx, "r"), c.CancelRebalance(ctx, ""), c.PinLeader(ctx, 3, "b", ""), c.UnpinLeader(ctx, 3, ""),
		c.PinShard(ctx, named("s"), 2, PinRequest{To: "b", DropRecords: true}), c.UnpinShard(ctx, named("s").CacheName().EntryName(), 2, ""),
	}
}

func TestPlacementCalls(t *testing.T) {
	h, f := newClusterTestServer(t)
	viewer := h.client(systemTenant, "stream.manage:*")
	if plan, err := viewer.Rebalance(t.Context(), true); err != nil || plan.Ratio != 2 {
		t.Errorf("got %+v, %v", plan, err)
	}
	for i, err := range changePlacement(t.Context(), viewer) {
		if !errors.Is(err, &Error{Code: CodeForbidden}) {
			t.Errorf("change %d without permission: %v", i, err)
		}
	}
	manager := h.client(systemTenant, "tenant.manage:*")
	if err := errors.Join(changePlacement(t.Context(), manager)...); err != nil {
		t.Error(err)
	}
	for target, method := range map[string]string{
		"/v1/cluster/rebalance?dry_run=1":    http.MethodGet,
		"/v1/cluster/groups/x/pin":           http.MethodPost,
		"/v1/cluster/shards/t/n/s/-1/pin":    http.MethodPost,
		"/v1/cluster/shards/t/n/a%2Ab/0/pin": http.MethodDelete,
	} {
		if status, _, body := h.request(method, target, manager.Token, ""); status != http.StatusBadRequest {
			t.Errorf("%s: %d %s", target, status, body)
		}
	}
	want := []string{"plan true", "start", "cancel", "pin 3 b", "unpin 3", "pin s 2 b true", "unpin cache~s 2"}
	if diff := cmp.Diff(want, f.calls); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestStandaloneBrokerHasNoPlacement(t *testing.T) {
	c := newTestServer(t).client(systemTenant, "tenant.manage:*")
	_, err := c.Rebalance(t.Context(), false)
	for i, err := range append(changePlacement(t.Context(), c), err) {
		if !errors.Is(err, &Error{Code: CodeNotFound}) {
			t.Errorf("request %d: %v", i, err)
		}
	}
}
