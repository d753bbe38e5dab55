package felixbroker

import (
	"context"
	"fmt"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/testkit"
)

// countingReader counts reads by the type of their result.
type countingReader struct {
	client.Reader
	reads map[string]int
}

func (c countingReader) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	c.reads[fmt.Sprintf("%T", o)]++
	return c.Reader.Get(ctx, key, o, opts...)
}

func (c countingReader) List(ctx context.Context, l client.ObjectList, opts ...client.ListOption) error {
	c.reads[fmt.Sprintf("%T", l)]++
	return c.Reader.List(ctx, l, opts...)
}

func TestIdleBrokersMakeFewAPIRequests(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	const (
		brokers = 21
		period  = 10 * time.Minute
		// Leader election renews its Lease every two seconds.
		leaseRate = 0.5
	)
	w := &writes{}
	b := newFixture(t, w.hooks(), newBroker(withBackup, func(b *v1alpha1.FelixBroker) {
		b.Spec.Listeners = []v1alpha1.Listener{{Name: "quic", Port: 5000, Type: v1alpha1.ListenerNodePort}}
	}))
	b.ready()
	live := countingReader{b.api, map[string]int{}}
	b.r.cfg.Live, w.n = live, 0
	for range period / b.r.cfg.PollInterval {
		b.reconcileAfter(b.r.cfg.PollInterval)
	}
	requests := w.n
	for _, n := range live.reads {
		requests += n
	}
	rate := leaseRate + float64(brokers*requests)/period.Seconds()
	t.Logf("%.2f requests/s; one FelixBroker made %d writes and these reads in %s: %v", rate, w.n, period, live.reads)
	if rate >= 1 {
		t.Errorf("%d idle FelixBrokers would make %.2f API requests/s, want less than 1", brokers, rate)
	}
}

func TestUnwatchedObjectsAreRepaired(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(withBackup))
	b.ready()
	for _, object := range []client.Object{
		&rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: desired.ClusterRoleBindingName(b.broker())}},
		&batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "fx-backup"}},
	} {
		testkit.Must(t, b.api.Delete(t.Context(), object))
		b.reconcileAfter(5 * time.Minute)
		testkit.Must(t, b.api.Get(t.Context(), client.ObjectKeyFromObject(object), object))
	}
}

func TestBackupPodEndsIdlePolling(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(withBackup))
	b.ready()
	job := b.startBackup("a")
	testkit.Must(t, b.api.Create(t.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "a-1", Labels: job.Spec.Template.Labels}}))
	b.reconcile()
	b.finishJob("a", batchv1.JobComplete)
	if s := b.broker().Status.Backup; s.LastSuccessTime.IsZero() {
		t.Errorf("status.backup = %+v", s)
	}
}
