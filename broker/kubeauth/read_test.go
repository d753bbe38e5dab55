package kubeauth

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/auth"
)

func TestReadVerbGrantsOnlyReads(t *testing.T) {
	w := newTestEnv(t)
	w.api.allowed[app+" read shop/orders"], w.api.allowed[app+" read shop/orders cache"] = true, true
	p := w.principal(w.userToken(app), "shop")
	for action, want := range map[auth.Action]bool{
		auth.StreamRead: true, auth.CacheRead: true,
		auth.StreamSubscribe: false, auth.GroupConsume: false, auth.GroupManage: false, auth.StreamPublish: false, auth.CacheWrite: false,
	} {
		if d, err := p.Decide(t.Context(), action, orders); err != nil || d.Allowed != want {
			t.Errorf("%s: got %v, %v", action, d.Allowed, err)
		}
	}
	_, before := w.api.reviewCounts()
	w.advance(DefaultDenyFor + time.Second)
	d, err := p.Decide(t.Context(), auth.StreamRead, orders)
	if _, after := w.api.reviewCounts(); err != nil || !d.Allowed || after != before {
		t.Errorf("after the denial of subscribe has expired: %v, %v, with %d reviews", d.Allowed, err, after-before)
	}
}

func TestReadVerbOnANamespaceNeedsNoReviewPerStream(t *testing.T) {
	w := newTestEnv(t)
	w.api.allowed[app+" read shop/"] = true
	all := make([]auth.Stream, maxObjectReviews+1)
	for i := range all {
		all[i] = auth.Stream{Tenant: "shop", Namespace: "default", Name: fmt.Sprint("s", i)}
	}
	allowed, err := w.principal(w.userToken(app), "shop").DecideEach(t.Context(), auth.StreamRead, all)
	if _, reviews := w.api.reviewCounts(); err != nil || slices.Contains(allowed, false) || reviews != 2 {
		t.Errorf("got %v after %d reviews", err, reviews)
	}
}
