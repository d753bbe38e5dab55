package felixstream

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet/fleettest"
	"felix.dev/felix/internal/testkit"
)

// sharingEnv has the FelixBroker team/metrics, and answers the reviews of its grants.
type sharingEnv struct {
	*testEnv

	sim     *fleettest.Sim
	granted []string // namespaces
}

type grantingClient struct {
	client.Client

	env *sharingEnv
}

func (c grantingClient) Create(ctx context.Context, o client.Object, opts ...client.CreateOption) error {
	review, ok := o.(*authorizationv1.LocalSubjectAccessReview)
	if !ok {
		return c.Client.Create(ctx, o, opts...)
	}
	on := review.Spec.ResourceAttributes
	review.Status.Allowed = on.Verb == "store" && on.Namespace == "team" && on.Name == "metrics" &&
		slices.ContainsFunc(c.env.granted, func(namespace string) bool {
			return slices.Contains(review.Spec.Groups, "system:serviceaccounts:"+namespace)
		})
	return nil
}

func newSharingEnv(t *testing.T, granted ...string) *sharingEnv {
	t.Helper()
	e := &sharingEnv{testEnv: newTestEnv(t, newBroker(), caConfigMap("team", "metrics-ca", "first CA")), granted: granted}
	e.sim = e.brokers(3)
	e.r.cfg.Client = grantingClient{e.client, e}
	return e
}

func caConfigMap(namespace, name, ca string) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Data: map[string]string{"ca.crt": ca}}
}

// sharedStream returns the FelixStream orders of another namespace.
func sharedStream(namespace string, edits ...func(*v1alpha1.FelixStream)) *v1alpha1.FelixStream {
	s := newStream()
	s.Namespace, s.UID = namespace, types.UID(namespace+"-orders")
	s.Spec.Tenant, s.Spec.BrokerRef.Namespace = "", "team"
	s.Spec.DeletionPolicy = v1alpha1.StreamDelete
	for _, edit := range edits {
		edit(s)
	}
	return s
}

// settle reconciles s after every cached result has expired, and reads it again if it exists.
func (e *sharingEnv) settle(s *v1alpha1.FelixStream) (requeue time.Duration) {
	e.t.Helper()
	for range 3 {
		e.clock.Step(time.Minute)
		result, err := e.r.Reconcile(e.t.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(s)})
		testkit.Must(e.t, err)
		requeue = result.RequeueAfter
		for range 5 {
			e.sim.Step()
		}
	}
	testkit.Must(e.t, client.IgnoreNotFound(e.client.Get(e.t.Context(), client.ObjectKeyFromObject(s), s)))
	return requeue
}

func (e *sharingEnv) want(s *v1alpha1.FelixStream, kind, reason, text string) {
	e.t.Helper()
	e.settle(s)
	if c := meta.FindStatusCondition(s.Status.Conditions, kind); c == nil || c.Reason != reason || !strings.Contains(c.Message, text) {
		e.t.Errorf("%s of %s/%s: got %+v, want reason %s and a message with %q", kind, s.Namespace, s.Name, c, reason, text)
	}
}

// wantStored checks the brokers' streams, each as "NAME of OWNER'S NAMESPACE".
func (e *sharingEnv) wantStored(want ...string) {
	e.t.Helper()
	cluster, err := e.r.dial(e.t.Context(), newBroker())
	testkit.Must(e.t, err)
	streams, err := cluster.Streams(e.t.Context(), "", "")
	testkit.Must(e.t, err)
	var got []string
	for i := range streams {
		got = append(got, streams[i].Spec.String()+" of "+streams[i].Spec.Owner.Namespace)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		e.t.Errorf("list the streams: got %q, want %q", got, want)
	}
}

// wantConnections checks a namespace's ConfigMaps, each as "NAME: CA".
func (e *sharingEnv) wantConnections(namespace string, want ...string) {
	e.t.Helper()
	var all corev1.ConfigMapList
	testkit.Must(e.t, e.client.List(e.t.Context(), &all, client.InNamespace(namespace)))
	var got []string
	for i := range all.Items {
		got = append(got, all.Items[i].Name+": "+all.Items[i].Data["ca.crt"])
	}
	if !slices.Equal(got, want) {
		e.t.Errorf("list the ConfigMaps of %s: got %q, want %q", namespace, got, want)
	}
}

func TestSharedStreamNeedsAGrant(t *testing.T) {
	e, a, b := newSharingEnv(t, "b"), sharedStream("a"), sharedStream("b")
	e.create(a)
	e.create(b)
	e.want(a, v1alpha1.ConditionReady, v1alpha1.ReasonNotGranted, "--group=system:serviceaccounts:a")
	e.settle(b)
	e.wantStored("b/default/orders of b")
	e.wantConnections("a")
	if requeue := e.settle(a); requeue == 0 || len(a.Finalizers) > 0 {
		t.Errorf("reconcile without a grant: got the delay %v and the finalizers %v, want polling and no finalizer", requeue, a.Finalizers)
	}

	e.granted = []string{"a"}
	e.want(a, v1alpha1.ConditionConfigApplied, v1alpha1.ReasonApplied, "")
	e.want(b, v1alpha1.ConditionReady, v1alpha1.ReasonNotGranted, "")
	e.wantStored("a/default/orders of a", "b/default/orders of b")

	e.remove(b)
	e.settle(b)
	e.wantStored("a/default/orders of a")
	if err := e.client.Get(t.Context(), client.ObjectKeyFromObject(b), b); err == nil {
		t.Errorf("delete after a withdrawn grant: got the finalizers %v, want no object", b.Finalizers)
	}
}

func TestSharedStreamCannotReachAnotherNamespace(t *testing.T) {
	for name, c := range map[string]struct {
		edit         func(*v1alpha1.FelixStream)
		watched      []string
		reason, text string
	}{
		"another tenant": {edit: func(s *v1alpha1.FelixStream) { s.Spec.Tenant = "team" }, reason: v1alpha1.ReasonInvalid, text: "the tenant must be a"},
		"another owner":  {reason: v1alpha1.ReasonAlreadyExists, text: "belongs to namespace team"},
		"a Secret": {
			edit:   func(s *v1alpha1.FelixStream) { s.Spec.Postgres = &v1alpha1.Postgres{} },
			reason: v1alpha1.ReasonNotSupported, text: "Postgres",
		},
		"an unwatched namespace": {watched: []string{"a"}, reason: v1alpha1.ReasonBrokerNotFound, text: "watchNamespaces"},
		"an ungranted broker":    {edit: func(s *v1alpha1.FelixStream) { s.Spec.BrokerRef.Name = "other" }, reason: v1alpha1.ReasonNotGranted},
	} {
		t.Run(name, func(t *testing.T) {
			e := newSharingEnv(t, "a")
			own, forTenantA := newStream(), newStream(withObjectName("for-a", 0), func(s *v1alpha1.FelixStream) { s.Spec.Tenant = "a" })
			for _, s := range []*v1alpha1.FelixStream{own, forTenantA} {
				e.create(s)
				e.settle(s)
			}
			e.r.cfg.Namespaces = c.watched
			s := sharedStream("a", func(s *v1alpha1.FelixStream) { s.Spec.AdoptionPolicy = v1alpha1.AdoptionAdopt })
			if c.edit != nil {
				c.edit(s)
			}
			e.create(s)
			e.want(s, v1alpha1.ConditionReady, c.reason, c.text)
			e.remove(s)
			e.settle(s)
			e.wantStored("a/default/orders of team", "team/default/orders of team")
		})
	}
}

func TestConnectionsFollowTheBrokersAndTheirRelays(t *testing.T) {
	e, s := newSharingEnv(t, "a"), sharedStream("a")
	pool := newBroker(func(b *v1alpha1.FelixBroker) {
		b.Name, b.Spec.Storage = "edge", nil
		b.Spec.Upstream = &v1alpha1.Upstream{BrokerRef: &v1alpha1.BrokerReference{Name: "metrics"}}
	})
	unrelated := newBroker(func(b *v1alpha1.FelixBroker) { b.Name = "other" })
	cache := &v1alpha1.FelixCache{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "sessions"}, Spec: v1alpha1.FelixCacheSpec{BrokerRef: s.Spec.BrokerRef}}
	for _, o := range []client.Object{s, cache, pool, unrelated, caConfigMap("team", "edge-ca", "edge CA"), caConfigMap("team", "other-ca", "other CA")} {
		e.create(o)
	}
	e.settle(s)
	e.wantConnections("a", "edge.team: edge CA", "metrics.team: first CA")
	e.count()
	if e.settle(s); e.count() != 0 {
		t.Error("reconcile a converged stream: got writes, want none")
	}

	testkit.Must(t, e.client.Update(t.Context(), caConfigMap("team", "metrics-ca", "second CA")))
	e.remove(pool)
	e.settle(s)
	e.wantConnections("a", "metrics.team: second CA")

	e.remove(s)
	e.settle(s)
	e.wantConnections("a", "metrics.team: second CA")
	e.remove(cache)
	e.settle(s)
	e.wantConnections("a")
}

func TestConnectionDoesNotReplaceATeamsConfigMap(t *testing.T) {
	e, s := newSharingEnv(t, "a"), sharedStream("a")
	e.create(caConfigMap("a", "metrics.team", "the team's own"))
	e.create(s)
	e.want(s, v1alpha1.ConditionConfigApplied, v1alpha1.ReasonFailed, "another ConfigMap has that name")
	e.wantConnections("a", "metrics.team: the team's own")
	e.wantStored(admin.Name{Tenant: "a", Namespace: "default", Stream: "orders"}.String() + " of a")
}
