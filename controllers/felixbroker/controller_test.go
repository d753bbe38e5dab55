package felixbroker

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

func TestConfigValidation(t *testing.T) {
	if _, err := New(Config{PollInterval: -1, Workers: -1}); err == nil {
		t.Error("nothing is wrong with it")
	}
	b := newFixture(t, interceptor.Funcs{})
	cfg := b.r.cfg
	cfg.Registry = prometheus.NewRegistry()
	if _, err := New(cfg); err != nil {
		t.Error(err)
	}
	if _, err := New(cfg); err == nil {
		t.Error("metrics are registered twice")
	}
}

func TestWatchesEnqueueBrokers(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Labels: map[string]string{desired.LabelInstance: "fx"}}}
	if got := brokerForInstanceLabel(t.Context(), pod); len(got) != 1 || got[0].String() != "ns/fx" {
		t.Errorf("%v", got)
	}
	stream := &v1alpha1.FelixStream{ObjectMeta: metav1.ObjectMeta{Namespace: "ns"}}
	stream.Spec.BrokerRef.Name = "fx"
	if got := brokerForStream(t.Context(), stream); len(got) != 1 || got[0].String() != "ns/fx" {
		t.Errorf("%v", got)
	}
	if got := append(brokerForInstanceLabel(t.Context(), &corev1.Pod{}), brokerForStream(t.Context(), pod)...); len(got) > 0 {
		t.Errorf("%v", got)
	}
}

func TestStreamDeletionsShareAReconcile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Reconciler{cfg: Config{PollInterval: 5 * time.Second}}
		q := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[reconcile.Request]())
		defer q.ShutDown()
		reconciles := 0
		for i := range 100 {
			if i < 40 {
				r.streamEvents().Delete(t.Context(), event.DeleteEvent{Object: &v1alpha1.FelixStream{}}, q)
			}
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			if q.Len() > 0 {
				req, _ := q.Get()
				q.Done(req)
				reconciles++
			}
		}
		if reconciles != 1 {
			t.Errorf("40 deletions in 4s: got %d reconciles, want 1", reconciles)
		}
	})
}

// mapper is a fake REST mapper that can be set to fail.
type mapper struct {
	meta.RESTMapper
	asked int
	err   error
}

func (m *mapper) RESTMapping(schema.GroupKind, ...string) (*meta.RESTMapping, error) {
	m.asked++
	return &meta.RESTMapping{}, m.err
}

func TestKindLookupsAreCached(t *testing.T) {
	m := &mapper{err: &meta.NoKindMatchError{}}
	k := newKindCache(m)
	now := time.Now()
	if k.isServed(podMonitorKind, now) || k.isServed(podMonitorKind, now.Add(time.Second)) || m.asked != 1 {
		t.Errorf("asked %d times", m.asked)
	}
	m.err = nil
	now = now.Add(2 * kindCacheTTL)
	if !k.isServed(podMonitorKind, now) {
		t.Error("it is there by now")
	}
	// A failed lookup keeps the previous result.
	m.err = errors.New("the API server is away")
	if !k.isServed(podMonitorKind, now.Add(2*kindCacheTTL)) || k.isServed(certificateKind, now) {
		t.Error("an error is taken for an answer")
	}
}
