//go:build controllers

package controllers

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/testkit"
)

func TestSwitchFromCertManagerToManaged(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) {
		b.Spec.TLS = v1alpha1.TLS{Mode: v1alpha1.TLSCertManager, IssuerRef: &v1alpha1.IssuerReference{Name: "ca"}}
	}))
	key := client.ObjectKey{Namespace: l.namespace, Name: "fx-server-tls"}
	request := &unstructured.Unstructured{}
	request.SetGroupVersionKind(desired.CertificateKind)
	l.eventually("the Certificate exists", func() error { return l.client.Get(t.Context(), key, request) })

	// Issue the Secret as cert-manager does.
	labels, _, err := unstructured.NestedStringMap(request.Object, "spec", "secretTemplate", "labels")
	l.must(err)
	cert, private := testkit.EncodePEM(t, testkit.NewCA(t, "issuer").Server("fx"))
	l.must(l.client.Create(t.Context(), &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name, Labels: labels},
		Type:       corev1.SecretTypeTLS, Data: map[string][]byte{"tls.crt": cert, "tls.key": private},
	}))
	l.settled(b)

	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.TLS.Mode, b.Spec.TLS.IssuerRef = v1alpha1.TLSManaged, nil })
	l.settled(b)
	if err := l.client.Get(t.Context(), key, request); !apierrors.IsNotFound(err) {
		t.Errorf("the Certificate was not deleted: %v", err)
	}
}

func TestRelayPoolWithoutRoleIsUnhealthy(t *testing.T) {
	l := newTestEnv(t)
	core := l.create(l.newBroker())
	ref := v1alpha1.BrokerReference{Name: core.Name}
	orders := metav1.ObjectMeta{Namespace: l.namespace, Name: "orders"}
	l.must(l.client.Create(t.Context(), &v1alpha1.FelixStream{ObjectMeta: orders, Spec: v1alpha1.FelixStreamSpec{BrokerRef: ref}}))
	l.settled(core)
	pool := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) {
		b.Name, b.Spec.Storage, b.Spec.Upstream = "edge", nil, &v1alpha1.Upstream{BrokerRef: &ref}
	}))
	l.until(pool, "Ready=True", "Healthy=False/UpstreamTrouble")

	l.must(l.client.Create(t.Context(), &rbacv1.Role{ObjectMeta: orders, Rules: []rbacv1.PolicyRule{{
		APIGroups: []string{"felix.dev"}, Resources: []string{"felixstreams"}, ResourceNames: []string{"orders"}, Verbs: []string{"subscribe"},
	}}}))
	l.must(l.client.Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: orders, RoleRef: rbacv1.RoleRef{Kind: "Role", Name: "orders"}, Subjects: []rbacv1.Subject{{Kind: "ServiceAccount", Name: "edge"}},
	}))
	l.clock.advance(10 * time.Second)
	l.until(pool, "Healthy=True")
}
