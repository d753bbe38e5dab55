package felixbroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/internal/spread"
	"felix.dev/felix/controllers/plan"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/sharedbroker"
)

// Config configures the controller. Client, Live, Dialer and Recorder are required.
type Config struct {
	// Client reads from the manager's cache and writes to the API server.
	Client client.Client
	// Live reads directly from the API server. It is used before irreversible actions and for kinds that are not cached.
	Live client.Reader
	// Secrets reads the Secrets labelled for use by FelixStreams. desired.DSN checks the label again. Defaults to Client.
	Secrets client.Reader
	// Dialer connects to brokers.
	Dialer fleet.Dialer
	// Forget, if set, is called after a FelixBroker has been deleted, so that the Dialer can close its connections.
	Forget func(types.NamespacedName)
	// Recorder records Kubernetes events.
	Recorder events.EventRecorder
	// Clock provides the current time. Defaults to the system clock.
	Clock clock.PassiveClock
	// PollInterval is the interval between status polls of idle brokers. Defaults to 5s.
	PollInterval time.Duration
	// RotationHold is the minimum duration of each CA rotation phase. Defaults to pki.DefaultHold.
	RotationHold time.Duration
	// Workers is the number of concurrent reconciles. Defaults to 4.
	Workers int
	// OperatorNamespace is the operator's own namespace, or empty if it runs outside the Kubernetes cluster.
	OperatorNamespace string
	// ClusterDomain is the cluster's DNS domain. Certificates cover it in addition to cluster.local.
	ClusterDomain string
	// PodMonitorLabels are added to the brokers' PodMonitors.
	PodMonitorLabels map[string]string
	// Registry, if set, registers the controller's metrics.
	Registry prometheus.Registerer
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	var problems []error
	if c.Client == nil || c.Live == nil {
		problems = append(problems, errors.New("client and live reader are required"))
	}
	if c.Dialer == nil {
		problems = append(problems, errors.New("dialer is required"))
	}
	if c.Recorder == nil {
		problems = append(problems, errors.New("recorder is required"))
	}
	if c.PollInterval < 0 || c.RotationHold < 0 {
		problems = append(problems, errors.New("poll interval, rotation hold: must not be negative"))
	}
	if c.Workers < 0 {
		problems = append(problems, errors.New("workers: must not be negative"))
	}
	return errors.Join(problems...)
}

// Reconciler reconciles FelixBrokers.
type Reconciler struct {
	cfg        Config
	metrics    *controllerMetrics
	planMemory *stateCache[plan.Memory]
	scalers    *stateCache[scalerState]
	// dsnCheckedAt records when the brokers were last asked whether they still use connection strings that no
	// FelixStream references.
	dsnCheckedAt     *stateCache[time.Time]
	zones            *stateCache[zoneTable]
	accessChecks     *stateCache[accessCheck]
	prunedGeneration *stateCache[int64]     // the last generation whose unused PodMonitors and Certificates were deleted
	wasHealthy       *stateCache[bool]      // whether this process has seen the FelixBroker healthy
	writtenVersion   *stateCache[string]    // the resource version after the last status write
	heartbeats       *stateCache[time.Time] // the heartbeat of the last status write
	pollStates       *stateCache[*pollState]
	specReplicas     *stateCache[*int32]   // spec.replicas in the last reconcile
	deferredWarnings *stateCache[[]string] // the types of False conditions whose warning is postponed

	majorityDomains *stateCache[[]spread.Domain] // the series of felix_operator_majority_groups
	applied         *appliedState
	kinds           *kindCache
	nodeList        atomic.Pointer[nodeList]
	activeSince     atomic.Pointer[time.Time] // the first reconcile of certificates, which follows the leader election
	mirrorReport    func(ctx context.Context, addr string) (*mirrorstatus.Report, error)
}

// New returns a Reconciler. Call SetupWithManager to register it.
func New(cfg Config) (*Reconciler, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("felixbroker: %w", err)
	}
	if cfg.Clock == nil {
		cfg.Clock = clock.RealClock{}
	}
	cfg.Live = strictReader{cfg.Live}
	cfg.PollInterval = cmp.Or(cfg.PollInterval, 5*time.Second)
	cfg.Workers = cmp.Or(cfg.Workers, 4)
	if cfg.Secrets == nil {
		cfg.Secrets = cfg.Client
	}
	if cfg.Forget == nil {
		cfg.Forget = func(types.NamespacedName) {}
	}
	r := &Reconciler{
		cfg: cfg, metrics: newControllerMetrics(), planMemory: newStateCache[plan.Memory](), scalers: newStateCache[scalerState](),
		dsnCheckedAt: newStateCache[time.Time](), applied: newAppliedState(), kinds: newKindCache(cfg.Client.RESTMapper()),
		pollStates: newStateCache[*pollState](), writtenVersion: newStateCache[string](),
		zones: newStateCache[zoneTable](), accessChecks: newStateCache[accessCheck](), prunedGeneration: newStateCache[int64](), wasHealthy: newStateCache[bool](),
		heartbeats:       newStateCache[time.Time](),
		specReplicas:     newStateCache[*int32](),
		deferredWarnings: newStateCache[[]string](),
		majorityDomains:  newStateCache[[]spread.Domain](),
		mirrorReport:     fetchMirrorReport,
	}
	if cfg.Registry != nil {
		if err := r.metrics.register(cfg.Registry); err != nil {
			return nil, fmt.Errorf("felixbroker: register metrics: %w", err)
		}
	}
	return r, nil
}

// reconcileTimeout limits one reconcile. When it expires, the reconcile's context is cancelled.
const reconcileTimeout = 2 * time.Minute

// SetupWithManager registers the controller. The secrets cache contains the Secrets labelled for use by FelixStreams.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager, secrets cache.Cache) error {
	changed := builder.WithPredicates(predicate.ResourceVersionChangedPredicate{})
	return ctrl.NewControllerManagedBy(mgr).
		Named("felixbroker").
		WithOptions(controller.Options{MaxConcurrentReconciles: r.cfg.Workers, ReconciliationTimeout: reconcileTimeout}).
		// Ignore status updates, which the operator itself writes.
		For(&v1alpha1.FelixBroker{}, builder.WithPredicates(predicate.Or(predicate.GenerationChangedPredicate{}, predicate.AnnotationChangedPredicate{}))).
		Owns(&appsv1.StatefulSet{}, changed).
		Owns(&corev1.Service{}, changed).
		Owns(&corev1.ConfigMap{}, changed).
		Owns(&corev1.Secret{}, changed).
		Owns(&corev1.ServiceAccount{}, changed).
		Owns(&policyv1.PodDisruptionBudget{}, changed).
		Owns(&networkingv1.NetworkPolicy{}, changed).
		Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(brokerForInstanceLabel), changed).
		Watches(&corev1.PersistentVolumeClaim{}, handler.EnqueueRequestsFromMapFunc(brokerForInstanceLabel), changed).
		WatchesRawSource(source.Kind[client.Object](secrets, &corev1.Secret{}, handler.EnqueueRequestsFromMapFunc(r.brokersForSecret))).
		Watches(&v1alpha1.FelixStream{}, r.streamEvents()).
		Complete(r)
}

func brokerForInstanceLabel(_ context.Context, object client.Object) []reconcile.Request {
	name := object.GetLabels()[desired.LabelInstance]
	if name == "" {
		return nil
	}
	return []reconcile.Request{{NamespacedName: types.NamespacedName{Namespace: object.GetNamespace(), Name: name}}}
}

// streamEvents returns the handler of FelixStreams. A new FelixStream may need a connection string. A deletion may unblock
// the FelixBroker's own. Each reconcile lists the FelixStreams, so the deletions of one poll interval share a reconcile.
func (r *Reconciler) streamEvents() handler.EventHandler {
	return handler.Funcs{
		CreateFunc: func(ctx context.Context, e event.CreateEvent, q workqueue.TypedRateLimitingInterface[reconcile.Request]) {
			if isPostgresStream(e.Object) {
				handler.EnqueueRequestsFromMapFunc(brokerForStream).Create(ctx, e, q)
			}
		},
		DeleteFunc: func(ctx context.Context, e event.DeleteEvent, q workqueue.TypedRateLimitingInterface[reconcile.Request]) {
			for _, req := range brokerForStream(ctx, e.Object) {
				q.AddAfter(req, r.cfg.PollInterval)
			}
		},
	}
}

func brokerForStream(_ context.Context, object client.Object) []reconcile.Request {
	stream, ok := object.(*v1alpha1.FelixStream)
	if !ok {
		return nil
	}
	return []reconcile.Request{{NamespacedName: sharedbroker.BrokerOf(stream.Namespace, stream.Spec.BrokerRef)}}
}

func isPostgresStream(object client.Object) bool {
	stream, ok := object.(*v1alpha1.FelixStream)
	return ok && stream.InDatabase()
}
