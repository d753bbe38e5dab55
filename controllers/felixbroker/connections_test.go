package felixbroker

import (
	"context"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/pki"
	"felix.dev/felix/internal/sharedbroker"
)

// rotationFixture is a FelixBroker that has just started a CA rotation. The namespace "team" has the old bundle.
type rotationFixture struct {
	*fixture

	published    time.Time // of the team's ConfigMap
	ownPublished time.Time // of the ConfigMap fx-ca
}

func newRotationFixture(t *testing.T) *rotationFixture {
	t.Helper()
	b := &rotationFixture{}
	// The fake API server does not use the fixture's clock for managed fields.
	list := func(ctx context.Context, c client.WithWatch, list client.ObjectList, opts ...client.ListOption) error {
		err := c.List(ctx, list, opts...)
		if all, ok := list.(*corev1.ConfigMapList); ok {
			for i := range all.Items {
				setWritten(&all.Items[i], b.published)
			}
		}
		return err
	}
	get := func(ctx context.Context, c client.WithWatch, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
		err := c.Get(ctx, key, o, opts...)
		if own, ok := o.(*corev1.ConfigMap); ok && key.Name == "fx-ca" {
			setWritten(own, b.ownPublished)
		}
		return err
	}
	// No broker runs, so only clients can delay the rotation.
	b.fixture = newFixture(t, interceptor.Funcs{List: list, Get: get}, newBroker())
	b.reconcile()
	b.published, b.ownPublished = b.clock.Now(), b.clock.Now()
	b.must(b.api.Create(t.Context(), b.connection()))

	usersCopy := b.connection()
	usersCopy.Namespace = "elsewhere"
	b.must(b.api.Create(t.Context(), usersCopy))
	otherBrokers := b.connection()
	otherBrokers.Name = "other.ns"
	b.must(b.api.Create(t.Context(), otherBrokers))

	is := b.broker()
	is.Annotations = map[string]string{pki.RotateAnnotation: "1"}
	b.must(b.api.Update(t.Context(), is))
	b.wantPhaseAfter(0, pki.PhaseTrustBoth)
	return b
}

func setWritten(c *corev1.ConfigMap, at time.Time) {
	for i := range c.ManagedFields {
		c.ManagedFields[i].Time = &metav1.Time{Time: at}
	}
}

func (b *rotationFixture) connection() *corev1.ConfigMap {
	var ca corev1.ConfigMap
	b.read("fx-ca", &ca)
	return sharedbroker.Connection(b.broker(), &ca, "team", "fx")
}

func (b *rotationFixture) publish() {
	b.published = b.clock.Now()
	b.must(b.api.Update(b.Context(), b.connection()))
}

func (b *rotationFixture) wantPhaseAfter(d time.Duration, want pki.Phase) {
	b.Helper()
	b.clock.SetTime(b.clock.Now().Add(d))
	b.reconcile()
	var ca corev1.Secret
	b.read("fx-ca", &ca)
	if got := pki.Phase(ca.Data["phase"]); got != want {
		b.Fatalf("reconcile after %v: got phase %s, want %s", d, got, want)
	}
}

func TestRotationWaitsForOtherNamespacesBundles(t *testing.T) {
	b := newRotationFixture(t)
	b.wantPhaseAfter(2*pki.DefaultHold, pki.PhaseTrustBoth)
	got := meta.FindStatusCondition(b.broker().Status.Conditions, v1alpha1.ConditionCertificatesValid).Message
	if want := "these ConfigMaps: team/fx.ns"; !strings.HasSuffix(got, want) {
		t.Errorf("CertificatesValid: got %q, want it to end in %q", got, want)
	}
	b.publish()
	b.wantPhaseAfter(pki.DefaultHold-time.Second, pki.PhaseTrustBoth) // the pods have yet to reload it
	b.wantPhaseAfter(time.Second, pki.PhaseSignNew)
}

// The operator can stop after it has stored the phase and before it has updated the ConfigMap.
func TestRotationWaitsForItsOwnNamespacesBundle(t *testing.T) {
	b := newRotationFixture(t)
	var outdated, own corev1.ConfigMap
	b.must(b.api.Get(t.Context(), client.ObjectKey{Namespace: "team", Name: "fx.ns"}, &outdated))
	b.publish()
	b.read("fx-ca", &own)
	own.Data[pki.KeyBundle] = outdated.Data[pki.KeyBundle]
	b.must(b.api.Update(t.Context(), &own))

	b.wantPhaseAfter(2*pki.DefaultHold, pki.PhaseTrustBoth)
	b.ownPublished = b.clock.Now()
	b.wantPhaseAfter(pki.DefaultHold-time.Second, pki.PhaseTrustBoth)
	b.wantPhaseAfter(time.Second, pki.PhaseSignNew)
}

func TestRotationIsNotDelayedByCurrentBundles(t *testing.T) {
	b := newRotationFixture(t)
	b.publish()
	b.wantPhaseAfter(pki.DefaultHold, pki.PhaseSignNew)
	b.wantPhaseAfter(pki.DefaultHold, pki.PhaseStable)
}

func TestRotationWaitsForBundlesAfterLongOperatorOutage(t *testing.T) {
	b := newRotationFixture(t)
	var err error
	b.r, err = New(b.r.cfg)
	b.must(err)
	b.wantPhaseAfter(24*time.Hour, pki.PhaseTrustBoth)
	b.wantPhaseAfter(9*time.Minute, pki.PhaseTrustBoth)
	b.wantPhaseAfter(time.Minute, pki.PhaseSignNew)
}

func TestRotationReportsUnwritableNamespaceAndContinues(t *testing.T) {
	b := newRotationFixture(t)
	b.wantPhaseAfter(59*time.Minute, pki.PhaseTrustBoth)
	b.wantPhaseAfter(time.Minute, pki.PhaseSignNew)
	b.wantPhaseAfter(pki.DefaultHold, pki.PhaseStable)
	var got []string
	for len(b.recorder.Events) > 0 {
		if e := <-b.recorder.Events; strings.HasPrefix(e, "Warning CANotPublished") {
			got = append(got, e)
		}
	}
	if len(got) != 1 || !strings.HasSuffix(got[0], ": team/fx.ns") {
		t.Errorf("rotate: got the warnings %q, want one that names the namespace team", got)
	}
}
