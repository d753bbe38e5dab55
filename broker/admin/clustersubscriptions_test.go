package admin

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// remoteSubscription is a cluster with one subscription.
type remoteSubscription Subscription

func (s remoteSubscription) List(ctx context.Context, _ SubscriptionQuery, allowed StreamFilter) (SubscriptionList, error) {
	names, err := allowed(ctx, []Name{s.Name})
	return SubscriptionList{Total: len(names)}, err
}

func (s remoteSubscription) End(ctx context.Context, node string, id uint64, allowed StreamFilter) (Subscription, error) {
	names, err := allowed(ctx, []Name{s.Name})
	if len(names) == 0 || node != s.Node || id != s.ID {
		return Subscription{}, noSubscription(id)
	}
	return Subscription(s), err
}

func TestClusterSubscriptionsRequireManage(t *testing.T) {
	h := newTestServer(t)
	for name, c := range map[string]struct {
		client *Client
		total  int
		end    error
	}{
		"manager":      {h.manager(), 1, nil},
		"subscriber":   {h.client("t1", "stream.subscribe:*"), 0, &Error{Code: CodeNotFound}},
		"other tenant": {h.client("t2", "stream.manage:*"), 0, &Error{Code: CodeNotFound}},
	} {
		if l, err := c.client.Subscriptions(t.Context(), SubscriptionQuery{Cluster: true}); err != nil || l.Total != c.total {
			t.Errorf("%s: list: %+v, %v", name, l, err)
		}
		if err := c.client.EndSubscriptionOn(t.Context(), "broker-2", 7); !errors.Is(err, c.end) {
			t.Errorf("%s: end: %v", name, err)
		}
	}
	if status, _, _ := h.request(http.MethodGet, "/v1/subscriptions?scope=world", h.manager().Token, ""); status != http.StatusBadRequest {
		t.Errorf("unknown scope: status %d", status)
	}
}

func TestRankOrdersAcrossBrokers(t *testing.T) {
	a1, a2, b1, b2 := Subscription{Node: "a", ID: 1}, Subscription{Node: "a", ID: 2}, Subscription{Node: "b", ID: 1}, Subscription{Node: "b", ID: 2, LagRecords: 9}
	list := SubscriptionList{Subscriptions: []Subscription{b1, a2, b2, a1}}
	if err := list.Rank(SortLag, 3); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]Subscription{b2, a1, a2}, list.Subscriptions); diff != "" {
		t.Error(diff)
	}
}
