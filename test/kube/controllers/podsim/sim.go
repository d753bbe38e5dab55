package podsim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// Brokers represents the processes in the pods.
type Brokers interface {
	// Start starts a pod's process. volume identifies its disk and changes when the PVC is recreated. It is empty if
	// the pod has no persistent volume.
	Start(pod, volume string)
	// Stop stops a pod's process.
	Stop(pod string)
	// Ready returns the result of a pod's readiness probe.
	Ready(pod string) bool
}

// probeInterval is the period of readiness probes. A probe causes API requests only if its result changes.
const probeInterval = 50 * time.Millisecond

// Sim simulates a Kubernetes cluster in one namespace.
type Sim struct {
	client    client.WithWatch
	namespace string
	brokers   Brokers
	wake      chan struct{}

	mu      sync.Mutex // guards the following fields; never held during an API request
	running map[string]process
	faults  faults
}

type process struct {
	uid   string
	ready bool // readiness that was last written to the pod's status
}

// New returns a Sim, which is inactive until Run is called.
func New(c client.WithWatch, namespace string, brokers Brokers) *Sim {
	return &Sim{
		client: c, namespace: namespace, brokers: brokers, wake: make(chan struct{}, 1),
		running: map[string]process{}, faults: newFaults(),
	}
}

// Run simulates the cluster until ctx ends, and then returns nil. It returns early if a step fails permanently.
func (s *Sim) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var watches sync.WaitGroup
	defer watches.Wait()
	defer cancel()
	for _, list := range []client.ObjectList{&appsv1.StatefulSetList{}, &corev1.PodList{}, &corev1.PersistentVolumeClaimList{}} {
		watches.Go(func() { s.watch(ctx, list) })
	}
	probes := time.NewTicker(probeInterval)
	defer probes.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.wake:
		case <-probes.C:
			if !s.probesChanged() {
				continue
			}
		}
		if err := s.step(ctx); err != nil && ctx.Err() == nil {
			if !isTransient(err) {
				return fmt.Errorf("simulated cluster in %s: %w", s.namespace, err)
			}
			s.Wake()
		}
	}
}

// Wake makes Run execute the simulated controllers again. It does not block.
func (s *Sim) Wake() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// isTransient reports whether retrying the step on fresh objects can resolve err.
func isTransient(err error) bool {
	return apierrors.IsConflict(err) || apierrors.IsNotFound(err) || apierrors.IsAlreadyExists(err) ||
		apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause)
}

// watch triggers a step whenever an object of the list's kind changes.
func (s *Sim) watch(ctx context.Context, list client.ObjectList) {
	for ctx.Err() == nil {
		w, err := s.client.Watch(ctx, list, client.InNamespace(s.namespace))
		if err != nil {
			select {
			case <-ctx.Done():
			case <-time.After(probeInterval):
			}
			continue
		}
		s.Wake()
		for range w.ResultChan() {
			s.Wake()
		}
		w.Stop()
	}
}

func (s *Sim) step(ctx context.Context) error {
	return errors.Join(
		s.collectPods(ctx),
		s.syncStatefulSets(ctx),
		s.syncClaims(ctx),
		s.syncPods(ctx),
		s.syncStatuses(ctx),
	)
}

func (s *Sim) probesChanged() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for pod, p := range s.running {
		if s.brokers.Ready(pod) != p.ready {
			return true
		}
	}
	return false
}
