package felixstream

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/fleet/fleettest"
)

// testEnv is a controller with an in-memory API server and broker cluster.
type testEnv struct {
	t      *testing.T
	client client.Client
	clock  *clocktesting.FakeClock
	world  *fleettest.World
	r      *Reconciler
	heard  *recorder

	mu     sync.Mutex
	writes int
	broken error // what the API server answers to writes
}

// recorder keeps the reasons of events.
type recorder struct {
	mu      sync.Mutex
	reasons []string
}

func (r *recorder) Eventf(_, _ runtime.Object, _, reason, _, _ string, _ ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reasons = append(r.reasons, reason)
}

func (r *recorder) all() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.reasons, " ")
}

// newTestEnv has the objects, and a cluster of three brokers unless there is none to be.
func newTestEnv(t *testing.T, objects ...client.Object) *testEnv {
	t.Helper()
	// Only the API groups in use: the fake client rebuilds a REST mapper from the scheme on every write.
	scheme := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{
		corev1.AddToScheme,
		v1alpha1.AddToScheme,
	} {
		if err := add(scheme); err != nil {
			t.Fatal(err)
		}
	}
	w := &testEnv{t: t, clock: clocktesting.NewFakeClock(noon), world: fleettest.NewWorld(), heard: &recorder{}}
	build := fake.NewClientBuilder().WithScheme(scheme).WithStatusSubresource(&v1alpha1.FelixStream{}, &v1alpha1.FelixBroker{})
	for field, of := range indexes() {
		build = build.WithIndex(&v1alpha1.FelixStream{}, field, of)
	}
	build = build.WithInterceptorFuncs(interceptor.Funcs{
		Patch: func(ctx context.Context, c client.WithWatch, o client.Object, p client.Patch, opts ...client.PatchOption) error {
			if err := w.wrote(); err != nil {
				return err
			}
			return c.Patch(ctx, o, p, opts...)
		},
		SubResourcePatch: func(ctx context.Context, c client.Client, sub string, o client.Object, p client.Patch, opts ...client.SubResourcePatchOption) error {
			if err := w.wrote(); err != nil {
				return err
			}
			return c.SubResource(sub).Patch(ctx, o, p, opts...)
		},
	})
	w.client = build.Build()
	for _, o := range objects {
		w.create(o)
	}
	w.restart()
	return w
}

// wrote counts a write and says whether it fails.
func (w *testEnv) wrote() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes++
	return w.broken
}

func (w *testEnv) breakWrites(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.broken = err
}

// count returns the writes to the API server since the last time.
func (w *testEnv) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := w.writes
	w.writes = 0
	return n
}

// restart has another operator take over, which remembers nothing.
func (w *testEnv) restart() {
	w.t.Helper()
	r, err := New(Config{Client: w.client, Dialer: w.world, Recorder: w.heard, Clock: w.clock})
	if err != nil {
		w.t.Fatal(err)
	}
	w.r = r
}

func (w *testEnv) create(o client.Object) {
	w.t.Helper()
	if err := w.client.Create(w.t.Context(), o); err != nil {
		w.t.Fatal(err)
	}
}

// brokers has brokers answer, and the operator have a certificate for them.
func (w *testEnv) brokers(n int) *fleettest.Sim {
	w.t.Helper()
	id, err := fleettest.Identity()
	if err != nil {
		w.t.Fatal(err)
	}
	w.create(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: "metrics-operator-tls"},
		Data:       map[string][]byte{"ca.crt": id.CA, "tls.crt": id.Certificate, "tls.key": id.Key},
	})
	sim := w.world.Sim(metrics)
	for i := range n {
		sim.Start(fmt.Sprintf("metrics-%d", i))
	}
	for range 20 {
		sim.Step()
	}
	return sim
}

// pass has the controller look at a FelixStream, after some time, and returns when it wants to look again.
func (w *testEnv) pass(name string) time.Duration {
	w.t.Helper()
	after, err := w.try(name)
	if err != nil {
		w.t.Fatalf("%s: %v", name, err)
	}
	return after
}

func (w *testEnv) try(name string) (time.Duration, error) {
	w.clock.Step(10 * time.Second)
	got, err := w.r.Reconcile(w.t.Context(), ctrl.Request{NamespacedName: types.NamespacedName{Namespace: "team", Name: name}})
	return got.RequeueAfter, err
}

func (w *testEnv) stream(name string) *v1alpha1.FelixStream {
	w.t.Helper()
	s := &v1alpha1.FelixStream{}
	if err := w.client.Get(w.t.Context(), types.NamespacedName{Namespace: "team", Name: name}, s); err != nil {
		w.t.Fatal(err)
	}
	return s
}

// gone says whether there is no such FelixStream.
func (w *testEnv) gone(name string) bool {
	err := w.client.Get(w.t.Context(), types.NamespacedName{Namespace: "team", Name: name}, &v1alpha1.FelixStream{})
	return client.IgnoreNotFound(err) == nil && err != nil
}

// edit changes a spec as a person does, which makes another generation.
func (w *testEnv) edit(name string, edit func(*v1alpha1.FelixStream)) {
	w.t.Helper()
	s := w.stream(name)
	edit(s)
	s.Generation++
	if err := w.client.Update(w.t.Context(), s); err != nil {
		w.t.Fatal(err)
	}
}

// editBroker changes a FelixBroker as a person does.
func (w *testEnv) editBroker(edit func(*v1alpha1.FelixBroker)) {
	w.t.Helper()
	b := &v1alpha1.FelixBroker{}
	if err := w.client.Get(w.t.Context(), metrics, b); err != nil {
		w.t.Fatal(err)
	}
	edit(b)
	if err := w.client.Update(w.t.Context(), b); err != nil {
		w.t.Fatal(err)
	}
}

func (w *testEnv) remove(o client.Object) {
	w.t.Helper()
	if err := w.client.Delete(w.t.Context(), o); err != nil {
		w.t.Fatal(err)
	}
}

// wantReason fails unless a condition has a reason.
func (w *testEnv) wantReason(name, kind, reason string) {
	w.t.Helper()
	c := meta.FindStatusCondition(w.stream(name).Status.Conditions, kind)
	if c == nil || c.Reason != reason {
		w.t.Errorf("%s of %s: got %+v, want reason %s", kind, name, c, reason)
	}
}
