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

func TestRevocationListRequiresReadingTheWholeNamespace(t *testing.T) {
	for grant, want := range map[string]bool{"subscribe shop/": true, "read shop/": true, "subscribe shop/orders": false, "subscribe other/": false, "publish shop/": false} {
		w := newTestEnv(t)
		w.api.allowed[app+" "+grant] = true
		p := w.principal(w.userToken(app), "shop")
		if d, err := p.DecideRevocations(t.Context()); err != nil || d.Allowed != want {
			t.Errorf("%s: got %v and error %v, want %v", grant, d.Allowed, err, want)
		}
		if d, err := p.ReadOnly(orders, time.Now().Add(time.Hour)).DecideRevocations(t.Context()); err != nil || d.Allowed {
			t.Errorf("read token of %s: got %v and error %v, want a denial", grant, d.Allowed, err)
		}
	}
}
