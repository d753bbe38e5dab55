package admin

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// When two objects claim one stream, the second receives a conflict and changes nothing.
func TestStreamOwnership(t *testing.T) {
	h := newTestServer(t)
	c, ctx := h.client(systemTenant, "stream.manage:*", "tenant.manage:cluster"), t.Context()
	mine, other := Owner{Namespace: "shop", Name: "orders", UID: "u-1"}, Owner{Namespace: "shop", Name: "orders-2", UID: "u-2"}
	spec := StreamSpec{Name: named("orders"), Owner: mine}
	st, created, err := c.CreateStream(ctx, spec, "")
	if err != nil || !created || st.Spec.Owner != mine {
		t.Fatalf("got %+v, %v, %v", st.Spec.Owner, created, err)
	}
	if _, created, err := c.CreateStream(ctx, spec, ""); err != nil || created {
		t.Errorf("the same again: got %v, %v", created, err)
	}
	spec.Owner = other
	if _, _, err := c.CreateStream(ctx, spec, ""); !errors.Is(err, &Error{Code: CodeAlreadyExists}) {
		t.Errorf("another owner creates it: got %v", err)
	}
	update := func(change StreamChange, want Code) {
		t.Helper()
		_, err := c.UpdateStream(ctx, spec.Name, change)
		if want == "" && err != nil || want != "" && !errors.Is(err, &Error{Code: want}) {
			t.Errorf("%+v: got %v, want %q", change, err, want)
		}
	}
	more := uint32(2)
	update(StreamChange{Shards: &more, If: StreamCondition{Owner: &other}}, CodeConflict)
	update(StreamChange{Shards: &more, If: StreamCondition{Incarnation: "x"}}, CodeConflict)
	update(StreamChange{Owner: &Owner{Name: "half"}}, CodeInvalidRequest)
	update(StreamChange{Owner: &other, If: StreamCondition{Owner: &Owner{}}}, CodeConflict) // requires an unowned stream
	update(StreamChange{Shards: &more, If: StreamCondition{Owner: &mine, Incarnation: st.Incarnation}}, "")
	update(StreamChange{Owner: &other, If: StreamCondition{Owner: &mine}}, "")
	update(StreamChange{Owner: &other, If: StreamCondition{Owner: &mine}}, "") // a retry after a lost response
	now, err := c.Stream(ctx, spec.Name)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(StreamSpec{Name: spec.Name, Owner: other, Shards: 2}, StreamSpec{Name: now.Spec.Name, Owner: now.Spec.Owner, Shards: now.Spec.Shards}); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if err := c.DeleteStreamIf(ctx, spec.Name, StreamCondition{Owner: &mine}); !errors.Is(err, &Error{Code: CodeConflict}) {
		t.Errorf("delete by who was its owner: got %v", err)
	}
	if err := c.DeleteStreamIf(ctx, spec.Name, StreamCondition{Owner: &other, Incarnation: now.Incarnation}); err != nil {
		t.Error(err)
	}
}

// Permission to manage a stream does not allow changing its owner. Otherwise a manager could gain read access by
// assigning the stream to an object in its own namespace.
func TestManagePermissionCannotChangeOwner(t *testing.T) {
	h := newTestServer(t)
	h.create(named("orders"))
	c, ctx := h.manager(), t.Context()
	evil := Owner{Namespace: "evil", Name: "mine", UID: "u"}
	refused := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, &Error{Code: CodeForbidden}) {
			t.Errorf("%s: %v", what, err)
		}
	}
	_, _, err := c.CreateStream(ctx, StreamSpec{Name: named("new"), Owner: evil}, "")
	refused("a new stream", err)
	_, err = c.UpdateStream(ctx, named("orders"), StreamChange{Owner: &evil})
	refused("a stream", err)
	_, err = c.UpdateStream(ctx, named("orders"), StreamChange{Owner: &Owner{}})
	refused("a stream that is to be nobody's", err)
	if _, err := c.UpdateStream(ctx, named("orders"), StreamChange{Retention: &Retention{MaxBytes: 1 << 20}}); err != nil {
		t.Errorf("its settings: %v", err)
	}
}

func TestSufficientUDPBuffers(t *testing.T) {
	for _, tc := range []struct {
		is   UDPBuffers
		want bool
	}{
		{UDPBuffers{}, true},
		{UDPBuffers{Wanted: 10}, true}, // sizes unknown
		{UDPBuffers{Wanted: 10, Receive: 10, Send: 12}, true},
		{UDPBuffers{Wanted: 10, Receive: 9, Send: 12}, false},
		{UDPBuffers{Wanted: 10, Receive: 12, Send: 9}, false},
	} {
		if got := tc.is.Sufficient(); got != tc.want {
			t.Errorf("%+v: got %v", tc.is, got)
		}
	}
}
