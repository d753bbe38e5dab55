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
	broken error // the error that the API server returns for writes
}

// recorder records the reasons of events.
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

// newTestEnv returns an environment whose API server contains the objects.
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
	for field, of := range fieldIndexers() {
		build = build.WithIndex(&v1alpha1.FelixStream{}, field, of)
	}
	build = build.WithInterceptorFuncs(interceptor.Funcs{
		Patch: func(ctx context.Context, c client.WithWatch, o client.Object, p client.Patch, opts ...client.PatchOption) error {
			if err := w.recordWrite(); err != nil {
				return err
			}
			return c.Patch(ctx, o, p, opts...)
		},
		SubResourcePatch: func(ctx context.Context, c client.Client, sub string, o client.Object, p client.Patch, opts ...client.SubResourcePatchOption) error {
			if err := w.recordWrite(); err != nil {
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

// recordWrite counts a write and returns the injected error, if any.
func (w *testEnv) recordWrite() error {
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

// count returns the number of API writes since the last call.
func (w *testEnv) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := w.writes
	w.writes = 0
	return n
}

// restart replaces the operator with one that has no in-memory state.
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

// brokers starts n brokers and gives the operator a certificate for them.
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

// reconcile advances the clock, reconciles a FelixStream and returns the requeue delay.
func (w *testEnv) reconcile(name string) time.Duration {
	w.t.Helper()
	after, err := w.tryReconcile(name)
	if err != nil {
		w.t.Fatalf("%s: %v", name, err)
	}
	return after
}

func (w *testEnv) tryReconcile(name string) (time.Duration, error) {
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

// isDeleted reports whether the FelixStream no longer exists.
func (w *testEnv) isDeleted(name string) bool {
	err := w.client.Get(w.t.Context(), types.NamespacedName{Namespace: "team", Name: name}, &v1alpha1.FelixStream{})
	return client.IgnoreNotFound(err) == nil && err != nil
}

// edit updates a FelixStream's spec and increments its generation.
func (w *testEnv) edit(name string, edit func(*v1alpha1.FelixStream)) {
	w.t.Helper()
	s := w.stream(name)
	edit(s)
	s.Generation++
	if err := w.client.Update(w.t.Context(), s); err != nil {
		w.t.Fatal(err)
	}
}

// editBroker updates the FelixBroker as a user would.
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
