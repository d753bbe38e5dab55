package felixstream

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/internal/testkit"
)

// mirroredCluster gives all streams of a cluster one role in mirroring.
type mirroredCluster struct {
	fleet.Cluster

	role         admin.Mirror
	afterRead    func() // runs after each call of Stream
	beforeDelete func()
	demoteErr    error
	deleteErr    error
	conditionErr error // rejects a condition on the role, as before format version 9
}

// newMirroredEnv returns an environment whose FelixBroker has the given mirror.
func newMirroredEnv(t *testing.T, m v1alpha1.Mirror, s *v1alpha1.FelixStream) (*testEnv, *mirroredCluster) {
	t.Helper()
	w := newTestEnv(t, newBroker(func(b *v1alpha1.FelixBroker) { b.Spec.Mirror = &m }), s)
	c := &mirroredCluster{Cluster: w.brokers(3), afterRead: func() {}, beforeDelete: func() {}}
	w.r.cfg.Dialer = c
	return w, c
}

func (c *mirroredCluster) Dial(context.Context, fleet.Target) (fleet.Cluster, error) { return c, nil }

func (c *mirroredCluster) Streams(ctx context.Context, tenant, namespace string) ([]admin.Stream, error) {
	all, err := c.Cluster.Streams(ctx, tenant, namespace)
	for i := range all {
		all[i].Mirror = c.role
	}
	return all, err
}

func (c *mirroredCluster) Stream(ctx context.Context, name admin.Name) (admin.Stream, error) {
	defer c.afterRead()
	s, err := c.Cluster.Stream(ctx, name)
	s.Mirror = c.role
	return s, err
}

func (c *mirroredCluster) UpdateStream(ctx context.Context, name admin.Name, change admin.StreamChange) (admin.Stream, error) {
	s, err := c.Cluster.UpdateStream(ctx, name, change)
	s.Mirror = c.role
	return s, err
}

func (c *mirroredCluster) DemoteStream(ctx context.Context, name admin.Name, req admin.DemoteRequest) (admin.Demoted, error) {
	s, err := c.Cluster.Stream(ctx, name)
	if err = errors.Join(err, c.demoteErr); err != nil {
		return admin.Demoted{}, err
	}
	if req.Incarnation != s.Incarnation || req.Epoch != c.role.Epoch || !c.demoteTo(req.Successor) {
		return admin.Demoted{}, &admin.Error{Code: admin.CodeConflict, Message: "its role has changed"}
	}
	s.Mirror = c.role
	return admin.Demoted{Stream: s}, nil
}

// demoteTo reports whether the streams were writable and have become standbys.
func (c *mirroredCluster) demoteTo(successor string) bool {
	if c.role.Standby {
		return false
	}
	c.role = admin.Mirror{Standby: true, Demoted: true, Epoch: c.role.Epoch + 1, Turn: c.role.Turn + 1, Peer: successor}
	return true
}

func (c *mirroredCluster) DeleteStreamIf(ctx context.Context, name admin.Name, only admin.StreamCondition) error {
	if only.MirrorEpoch != nil && c.conditionErr != nil {
		return c.conditionErr
	}
	if c.beforeDelete(); c.deleteErr != nil {
		return c.deleteErr
	}
	if only.MirrorEpoch != nil && *only.MirrorEpoch != c.role.Epoch {
		return &admin.Error{Code: admin.CodeConflict, Message: "its role has changed"}
	}
	only.MirrorEpoch = nil // the wrapped cluster does not know c.role
	return c.Cluster.DeleteStreamIf(ctx, name, only)
}

// add creates the stream that s describes, with the given owner.
func (c *mirroredCluster) add(t *testing.T, s *v1alpha1.FelixStream, owner admin.Owner) {
	t.Helper()
	spec := desiredSpec(s)
	spec.Owner = owner
	_, _, err := c.CreateStream(t.Context(), spec, "")
	testkit.Must(t, err)
}

// orders returns the stream of newStream, or nil if it does not exist.
func (c *mirroredCluster) orders(t *testing.T) *admin.Stream {
	t.Helper()
	s, err := c.Cluster.Stream(t.Context(), wireName(newStream()))
	if errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
		return nil
	}
	testkit.Must(t, err)
	return &s
}

// The brokers check Kubernetes permissions on a stream's owner.
func TestStandbyIsAdopted(t *testing.T) {
	other := admin.Owner{Namespace: "team", Name: "other", UID: "other"}
	for name, tc := range map[string]struct {
		owner   admin.Owner
		edit    func(*v1alpha1.FelixStream)
		adopted bool
	}{
		"without an owner":        {adopted: true},
		"of a recreated owner":    {owner: admin.Owner{Namespace: "team", Name: "shop", UID: "old"}, adopted: true},
		"of another owner":        {owner: other},
		"with adoptionPolicy":     {owner: other, edit: func(s *v1alpha1.FelixStream) { s.Spec.AdoptionPolicy = v1alpha1.AdoptionAdopt }, adopted: true},
		"with another durability": {edit: func(s *v1alpha1.FelixStream) { s.Spec.Durability = v1alpha1.DurabilityDurable }},
	} {
		s, want := newStream(withObjectName("shop", 0)), tc.owner
		if tc.edit != nil {
			tc.edit(s)
		}
		if tc.adopted {
			want = ownerOf(s)
		}
		w, c := newMirroredEnv(t, v1alpha1.Mirror{}, s)
		c.role = admin.Mirror{Standby: true, Epoch: 1, Peer: "east"}
		c.add(t, newStream(), tc.owner)
		w.reconcile("shop")
		delay := w.reconcile("shop")
		if got := c.orders(t).Spec.Owner; got != want || delay != 5*time.Second {
			t.Errorf("reconciling a standby %s: got owner %v and a delay of %s, want %v and 5s", name, got, delay, want)
		}
		w.wantReason("shop", v1alpha1.ConditionReady, v1alpha1.ReasonStandby)
	}
}

func TestNewStreamAfterSwitch(t *testing.T) {
	for name, tc := range map[string]struct {
		mirror v1alpha1.Mirror
		role   admin.Mirror
		advice string // empty if the stream is created
	}{
		"the former source":      {v1alpha1.Mirror{CreateStreams: true}, admin.Mirror{Standby: true, Peer: "west", Turn: 1}, "remove spec.mirror.createStreams"},
		"the promoted cluster":   {v1alpha1.Mirror{}, admin.Mirror{Peer: "east", Turn: 1}, "then set it on FelixBroker metrics"},
		"after the advice":       {v1alpha1.Mirror{CreateStreams: true}, admin.Mirror{Peer: "east", Turn: 1}, ""},
		"a standby cluster":      {v1alpha1.Mirror{}, admin.Mirror{Standby: true, Peer: "east", Turn: 2}, "waiting for the mirror"},
		"a drill":                {v1alpha1.Mirror{}, admin.Mirror{Peer: "east", Turn: 1, Reason: admin.RoleDrill}, "waiting for the mirror"},
		"a drill after a switch": {v1alpha1.Mirror{CreateStreams: true}, admin.Mirror{Peer: "west", Turn: 2, Reason: admin.RoleDrill}, "remove spec.mirror.createStreams from"},
		"unswitched standbys":    {v1alpha1.Mirror{CreateStreams: true}, admin.Mirror{Standby: true, Peer: "east"}, ""},
		"an unmirrored new one":  {v1alpha1.Mirror{CreateStreams: true, Streams: []string{"team/default/old"}}, admin.Mirror{Standby: true, Peer: "west", Turn: 1}, ""},
	} {
		w, c := newMirroredEnv(t, tc.mirror, newStream())
		c.role = tc.role
		c.add(t, newStream(func(s *v1alpha1.FelixStream) { s.Name = "old" }), admin.Owner{})
		w.reconcile("orders")
		ready := meta.FindStatusCondition(w.stream("orders").Status.Conditions, v1alpha1.ConditionReady)
		if created := c.orders(t) != nil; created != (tc.advice == "") || !strings.Contains(ready.Message, tc.advice) {
			t.Errorf("a new FelixStream in %s: got created = %t and %q, want %t and %q", name, created, ready.Message, tc.advice == "", tc.advice)
		}
	}
}

var (
	errNotFinalized = &admin.Error{Code: admin.CodeRefused, Detail: &admin.Detail{Reason: admin.ReasonNotFinalized}}
	errUnknownField = &admin.Error{Code: admin.CodeInvalidRequest, Message: `body: json: unknown field "mirror_epoch"`}
)

// Either the mirror's demotion or the deletion succeeds, in whichever order their requests arrive.
func TestDeletionExcludesDemotion(t *testing.T) {
	for brokers, conditionErr := range map[string]error{"current": nil, "unfinalized": errNotFinalized, "0.4.0": errUnknownField} {
		for _, when := range []string{"before the read", "after the read", "before the deletion"} {
			w, c := newMirroredEnv(t, v1alpha1.Mirror{CreateStreams: true}, newStream(withDeletePolicy))
			w.reconcile("orders")
			c.conditionErr = conditionErr
			demoted := false
			demote := func() { demoted = c.demoteTo("west") || demoted }
			switch when {
			case "before the read":
				demote()
			case "after the read":
				c.afterRead = demote
			default:
				c.beforeDelete = demote
			}
			w.remove(w.stream("orders"))
			w.reconcile("orders")
			w.reconcile("orders")
			if exists := c.orders(t) != nil; exists != demoted || !w.isDeleted("orders") {
				t.Errorf("demotion %s on %s brokers: got stream exists = %t and FelixStream deleted = %t, want %t and true",
					when, brokers, exists, w.isDeleted("orders"), demoted)
			}
		}
	}
}

func TestDeletionIsRepeatedAfterAChangeOfRole(t *testing.T) {
	w, c := newMirroredEnv(t, v1alpha1.Mirror{CreateStreams: true}, newStream(withDeletePolicy))
	w.reconcile("orders")
	c.beforeDelete = func() { c.role = admin.Mirror{Epoch: 3, Turn: 2, Peer: "west"} } // a switch was aborted
	w.remove(w.stream("orders"))
	w.reconcile("orders")
	w.reconcile("orders")
	if exists := c.orders(t) != nil; exists || !w.isDeleted("orders") {
		t.Errorf("deletion: got stream exists = %t and FelixStream deleted = %t, want false and true", exists, w.isDeleted("orders"))
	}
}

func TestPostgresStreamIsDeletedWithoutADemotion(t *testing.T) {
	s := &snapshot{stream: newStream(withDeletePolicy), broker: &v1alpha1.FelixBroker{Spec: v1alpha1.FelixBrokerSpec{Mirror: &v1alpha1.Mirror{}}}}
	for durability, want := range map[string]bool{"Quorum": true, "Postgres": false} {
		s.actual = &admin.Stream{Spec: admin.StreamSpec{Durability: durability, Owner: ownerOf(s.stream)}}
		if got := deletionFence(s); (got != nil) != want {
			t.Errorf("deletionFence of a %s stream: got %+v, want a demotion: %t", durability, got, want)
		}
	}
}

func TestMirroredStreamIsDeletedBeforeVersion9(t *testing.T) {
	for name, demoteErr := range map[string]error{
		"with standbys":    nil,
		"before version 8": errNotFinalized,
		"on old brokers":   &admin.Error{Code: admin.CodeNotFound, Message: "no such path: /v1/standbys"},
	} {
		w, c := newMirroredEnv(t, v1alpha1.Mirror{CreateStreams: true}, newStream(withDeletePolicy))
		w.reconcile("orders")
		w.remove(w.stream("orders"))
		c.conditionErr, c.demoteErr, c.deleteErr = errUnknownField, demoteErr, &admin.Error{Code: admin.CodeShardUnavailable}
		w.reconcile("orders")
		c.deleteErr = nil
		w.reconcile("orders")
		if exists := c.orders(t) != nil; exists || !w.isDeleted("orders") {
			t.Errorf("resuming a deletion %s: got stream exists = %t and FelixStream deleted = %t, want false and true", name, exists, w.isDeleted("orders"))
		}
	}
}

// A demotion would erase the reason, from which the tombstone learns to reject a returning source.
func TestFailedDeletionLeavesTheRole(t *testing.T) {
	w, c := newMirroredEnv(t, v1alpha1.Mirror{CreateStreams: true}, newStream(withDeletePolicy))
	w.reconcile("orders")
	want := admin.Mirror{Epoch: 3, Peer: "east", Turn: 1, Forced: true, Reason: admin.RoleFailover}
	c.role, c.deleteErr = want, &admin.Error{Code: admin.CodeShardUnavailable}
	w.remove(w.stream("orders"))
	w.reconcile("orders")
	if c.role != want {
		t.Errorf("role after a failed deletion: got %+v, want %+v", c.role, want)
	}
}

func TestDrillIsTreatedAsStandby(t *testing.T) {
	strict := newStream(withDeletePolicy, func(s *v1alpha1.FelixStream) { s.Spec.Retention.MaxAge = &metav1.Duration{Duration: time.Minute} })
	w, c := newMirroredEnv(t, v1alpha1.Mirror{CreateStreams: true}, strict)
	c.role = admin.Mirror{Peer: "east", Turn: 1, Forced: true, Reason: admin.RoleDrill}
	c.add(t, newStream(), admin.Owner{})
	want := c.orders(t).Spec
	want.Owner = ownerOf(strict)
	w.reconcile("orders")
	w.edit("orders", func(s *v1alpha1.FelixStream) { s.Spec.Compression = "Zstd" })
	for range 3 {
		w.reconcile("orders")
	}
	if got := c.orders(t).Spec; got != want {
		t.Errorf("settings during a drill = %#v, want the copied settings and the owner: %#v", got, want)
	}
	if s := w.stream("orders").Status; s.State != v1alpha1.ReasonDrill || !meta.IsStatusConditionTrue(s.Conditions, v1alpha1.ConditionReady) {
		t.Errorf("status during a drill = %s with %+v, want Drill and Ready", s.State, s.Conditions)
	}

	testkit.Must(t, c.DeleteStreamIf(t.Context(), want.Name, admin.StreamCondition{}))
	w.reconcile("orders")
	if got := c.orders(t); got != nil {
		t.Fatalf("reconciling while the drill ends: got stream %+v, want none", got.Spec)
	}

	c.add(t, newStream(), want.Owner)
	w.remove(w.stream("orders"))
	w.reconcile("orders")
	if exists := c.orders(t) != nil; !exists || !w.isDeleted("orders") {
		t.Errorf("deleting the FelixStream in a drill: got stream exists = %t and FelixStream deleted = %t, want true and true", exists, w.isDeleted("orders"))
	}
}
