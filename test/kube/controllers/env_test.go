//go:build controllers

package controllers

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"felix.dev/felix/api/v1alpha1"
	operator "felix.dev/felix/controllers"
	"felix.dev/felix/controllers/fleet/fleettest"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/test/kube/controllers/podsim"
)

// testEnv is a namespace with a simulated cluster and an operator.
type testEnv struct {
	*testing.T
	namespace string
	client    client.WithWatch
	world     *fleettest.World
	mask      *nodeAliases
	pods      *podsim.Sim
	writes    *writeRecorder
	clock     *clock
	frozen    atomic.Bool // brokers make no progress on moves

	stopOperator func()
	starts       atomic.Int32 // of the operator
}

// background returns a context for cleanup, which outlives the test's context.
func background() context.Context { return context.Background() }

// newTestEnv returns an environment with a running operator.
func newTestEnv(t *testing.T) *testEnv {
	t.Helper()
	t.Parallel()
	l := &testEnv{T: t, world: fleettest.NewWorld(), writes: &writeRecorder{}, clock: &clock{}}
	l.mask = &nodeAliases{World: l.world, after: l.writes.after}
	scheme, err := operator.Scheme()
	l.must(err)
	l.client, err = client.NewWithWatch(rest.CopyConfig(apiServer), client.Options{Scheme: scheme})
	l.must(err)
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "lab-"}}
	l.must(l.client.Create(t.Context(), namespace))
	l.namespace = namespace.Name
	l.pods = podsim.New(l.client, l.namespace, &processes{testEnv: l, volumes: map[string]string{}})
	l.background("simulated cluster", l.pods.Run)
	l.startOperator()
	return l
}

// background runs a function until stop is called or the test ends.
func (l *testEnv) background(what string, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil && ctx.Err() == nil {
			l.Errorf("%s: %v", what, err)
		}
	})
	var once sync.Once
	stop = func() {
		once.Do(func() {
			cancel()
			running.Wait()
		})
	}
	l.Cleanup(stop)
	return stop
}

// startOperator starts a new instance of the operator.
func (l *testEnv) startOperator() {
	l.Helper()
	scheme, err := operator.Scheme()
	l.must(err)
	cfg := rest.CopyConfig(apiServer)
	cfg.Wrap(l.writes.transport)
	l.asOperator(cfg)
	skip := true
	mgr, err := ctrl.NewManager(cfg, ctrl.Options{
		Scheme: scheme, Cache: operator.ManagerCache([]string{l.namespace}),
		Metrics: metricsserver.Options{BindAddress: "0"}, HealthProbeBindAddress: "0",
		Controller: config.Controller{SkipNameValidation: &skip},
	})
	l.must(err)
	l.must(operator.Setup(mgr, operator.Config{
		PollInterval: 250 * time.Millisecond, StreamPollInterval: 500 * time.Millisecond, RotationHold: time.Second,
		Clock: l.clock, Dialer: l.mask, Registry: prometheus.NewRegistry(), Namespace: "felix-system", Namespaces: []string{l.namespace},
	}))
	l.stopOperator = l.background("operator", mgr.Start)
	l.starts.Add(1)
}

func (l *testEnv) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// checkInterval is long, because each check requests objects from the API server.
const checkInterval = 200 * time.Millisecond

// eventually waits until check returns nil. Each instance of the operator gets the whole timeout, because a test may
// crash dozens of them before one can finish a reconcile.
func (l *testEnv) eventually(what string, check func() error) {
	l.Helper()
	for done := false; !done; {
		instance := l.starts.Load()
		testkit.Retry(l, what, checkInterval, func(context.Context) error {
			err := check()
			if done = err == nil; l.starts.Load() != instance {
				return nil
			}
			return err
		})
	}
}

// always verifies that a condition stays true for the given duration.
func (l *testEnv) always(what string, during time.Duration, is func() error) {
	l.Helper()
	for end := time.Now().Add(during); time.Now().Before(end); {
		if err := is(); err != nil {
			l.Fatalf("%s: %v", what, err)
		}
		select {
		case <-l.Context().Done():
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// newBroker returns a FelixBroker with three replicas and persistent volumes.
func (l *testEnv) newBroker(change ...func(*v1alpha1.FelixBroker)) *v1alpha1.FelixBroker {
	class := growing
	b := &v1alpha1.FelixBroker{
		ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: "fx"},
		Spec: v1alpha1.FelixBrokerSpec{
			Image:   "felix.test/felix:1",
			Storage: &v1alpha1.Storage{Size: resource.MustParse("1Gi"), StorageClassName: &class},
		},
	}
	for _, c := range change {
		c(b)
	}
	return b
}

// create creates a FelixBroker and configures its simulated brokers to bootstrap accordingly.
func (l *testEnv) create(b *v1alpha1.FelixBroker) *v1alpha1.FelixBroker {
	l.Helper()
	l.brokers(b).Configure(int(b.ReplicationFactor()), int(b.Groups()), int(b.Voters()))
	l.must(l.client.Create(l.Context(), b))
	return b
}

// brokers returns the simulated brokers of a FelixBroker.
func (l *testEnv) brokers(b *v1alpha1.FelixBroker) *fleettest.Sim {
	return l.world.Sim(types.NamespacedName{Namespace: b.Namespace, Name: b.Name})
}

// freeze suspends or resumes the brokers' moves.
func (l *testEnv) freeze(b *v1alpha1.FelixBroker, frozen bool) {
	l.frozen.Store(frozen)
	speed := 64
	if frozen {
		speed = 0
	}
	l.brokers(b).SetSpeed(speed)
}

// read returns the current state of a FelixBroker.
func (l *testEnv) read(b *v1alpha1.FelixBroker) *v1alpha1.FelixBroker {
	l.Helper()
	var is v1alpha1.FelixBroker
	l.must(l.client.Get(l.Context(), client.ObjectKeyFromObject(b), &is))
	return &is
}

// edit updates a FelixBroker, retrying on conflicts.
func (l *testEnv) edit(b *v1alpha1.FelixBroker, change func(*v1alpha1.FelixBroker)) {
	l.Helper()
	l.eventually("edit "+b.Name, func() error {
		is := l.read(b)
		change(is)
		err := l.client.Update(l.Context(), is)
		if err != nil && !apierrors.IsConflict(err) {
			l.Fatal(err)
		}
		return err
	})
}

// want returns an error unless a condition matches text, such as "Ready=True" or
// "Progressing=False/BrokerNotRecovering".
func want(conditions []metav1.Condition, text string) error {
	kind, rest, _ := strings.Cut(text, "=")
	state, reason, hasReason := strings.Cut(rest, "/")
	c := meta.FindStatusCondition(conditions, kind)
	if c == nil {
		return fmt.Errorf("want %s, and there is no %s", text, kind)
	}
	if string(c.Status) != state || hasReason && c.Reason != reason {
		return fmt.Errorf("want %s, is %s=%s/%s: %s", text, kind, c.Status, c.Reason, c.Message)
	}
	return nil
}

// until waits for conditions that reflect the latest generation.
func (l *testEnv) until(b *v1alpha1.FelixBroker, conditions ...string) {
	l.Helper()
	l.eventually(strings.Join(conditions, ", "), func() error {
		is := l.read(b)
		if is.Status.ObservedGeneration != is.Generation {
			return fmt.Errorf("generation %d, observed %d", is.Generation, is.Status.ObservedGeneration)
		}
		for _, c := range conditions {
			if err := want(is.Status.Conditions, c); err != nil {
				return err
			}
		}
		return nil
	})
}

// settled waits until a FelixBroker has converged.
func (l *testEnv) settled(b *v1alpha1.FelixBroker) {
	l.Helper()
	l.until(b, "Ready=True", "Healthy=True", "Progressing=False/Complete")
}
