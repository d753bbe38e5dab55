//go:build controllers

package controllers

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/pki"
	"felix.dev/felix/internal/testkit"
)

// A restore creates the saved objects without their owner references, and then the FelixBroker.
func TestRestoredObjectsAreAdopted(t *testing.T) {
	l := newTestEnv(t)
	b := l.newBroker()
	saved, err := pki.Step(pki.Input{Now: l.clock.Now(), Duration: 24 * time.Hour, RenewBefore: time.Hour})
	l.must(err)
	restoredMeta := func(name string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: l.namespace, Name: name, Labels: desired.Labels(b)}
	}
	ca := &corev1.Secret{ObjectMeta: restoredMeta(desired.CAName(b)), Data: saved.CA}
	bundle := &corev1.ConfigMap{ObjectMeta: restoredMeta(desired.CAName(b))}
	restored := []client.Object{ca, bundle, &corev1.ServiceAccount{ObjectMeta: restoredMeta(b.Name)}}
	for _, object := range restored {
		l.must(l.client.Create(t.Context(), object))
	}

	l.settled(l.create(b))
	for _, object := range restored {
		l.must(l.client.Get(t.Context(), client.ObjectKeyFromObject(object), object))
		if !metav1.IsControlledBy(object, b) {
			t.Errorf("owners of %T %s: got %v, want the FelixBroker", object, object.GetName(), object.GetOwnerReferences())
		}
	}
	if got := []byte(bundle.Data[pki.KeyBundle]); !bytes.Equal(got, saved.Bundle) {
		t.Errorf("the clients' CA bundle: got\n%s\nwant the restored CA\n%s", got, saved.Bundle)
	}
}

func TestCAStaysAsLongAsTheVolumes(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	key := client.ObjectKey{Namespace: l.namespace, Name: desired.CAName(b)}
	var before, after corev1.Secret
	l.must(l.client.Get(t.Context(), key, &before))
	deleteBroker := func() {
		t.Helper()
		l.must(l.client.Delete(t.Context(), b))
		l.brokerGone(b)
		l.eventually("the pods are deleted", func() error {
			l.must(l.pods.Collect(t.Context()))
			if pods := l.uids(b); len(pods) > 0 {
				return fmt.Errorf("got pods %v", pods)
			}
			return nil
		})
	}

	deleteBroker()
	b = l.create(l.newBroker())
	l.settled(b)
	l.must(l.client.Get(t.Context(), key, &after))
	if after.UID != before.UID || !maps.EqualFunc(after.Data, before.Data, bytes.Equal) {
		t.Errorf("the CA of the recreated FelixBroker: got Secret %s, want %s with unchanged data", after.UID, before.UID)
	}

	deleteBroker()
	l.must(l.client.DeleteAllOf(t.Context(), &corev1.PersistentVolumeClaim{}, client.InNamespace(l.namespace)))
	l.eventually("the CA is deleted with the PVCs", func() error {
		l.must(l.pods.Collect(t.Context()))
		if err := l.client.Get(t.Context(), key, &after); !apierrors.IsNotFound(err) {
			return fmt.Errorf("got a Secret with the owners %v and the error %q, want NotFound", after.OwnerReferences, fmt.Sprint(err))
		}
		return nil
	})
}

// The operator adopts an existing object of any kind that it applies. OwnerReferencesPermissionEnforcement allows that
// only with the delete verb.
func TestOperatorMayAdoptEveryKindThatItApplies(t *testing.T) {
	c, err := client.New(apiServer, client.Options{})
	testkit.Must(t, err)
	var role rbacv1.ClusterRole
	testkit.Must(t, c.Get(t.Context(), client.ObjectKey{Name: "felix-operator"}, &role))
	for _, rule := range role.Rules {
		applies := slices.Contains(rule.Verbs, "create") && slices.Contains(rule.Verbs, "patch")
		unowned := slices.Equal(rule.Resources, []string{"events"})
		if applies && !unowned && !slices.Contains(rule.Verbs, "delete") {
			t.Errorf("verbs for %v: got %v, want delete too", rule.Resources, rule.Verbs)
		}
	}
}

// The delete verb that adoption needs does not extend to other owners' objects, directly or through the garbage collector.
func TestOperatorCannotChangeOthersSecretsConfigMapsOrAccounts(t *testing.T) {
	t.Parallel()
	admin, err := client.New(apiServer, client.Options{})
	testkit.Must(t, err)
	config := rest.CopyConfig(apiServer)
	config.Impersonate.UserName = operatorAccount
	operator, err := client.New(config, client.Options{DryRun: new(true)})
	testkit.Must(t, err)
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "lab-"}}
	testkit.Must(t, admin.Create(t.Context(), namespace))

	foreign := metav1.ObjectMeta{Namespace: namespace.Name, Name: "foreign"}
	for _, object := range []client.Object{
		&corev1.Secret{ObjectMeta: foreign}, &corev1.ConfigMap{ObjectMeta: foreign}, &corev1.ServiceAccount{ObjectMeta: foreign},
	} {
		testkit.Must(t, admin.Create(t.Context(), object))
		patch := func(metadata string) error {
			return operator.Patch(t.Context(), object, client.RawPatch(types.MergePatchType, []byte(`{"metadata":`+metadata+`}`)))
		}
		for operation, try := range map[string]func() error{
			"delete": func() error { return operator.Delete(t.Context(), object) },
			"label":  func() error { return patch(`{"labels":{"app.kubernetes.io/managed-by":"felix-operator"}}`) },
			"adopt": func() error {
				return patch(`{"ownerReferences":[{"apiVersion":"felix.dev/v1alpha1","kind":"FelixBroker","name":"fx","uid":"1","controller":true}]}`)
			},
		} {
			// The API server loads a new policy after a delay.
			testkit.Retry(t, fmt.Sprintf("%s %T", operation, object), checkInterval, func(context.Context) error {
				err := try()
				if apierrors.IsForbidden(err) && strings.Contains(err.Error(), "felix-operator-objects") {
					return nil
				}
				return fmt.Errorf("got the error %q, want a denial by the policy felix-operator-objects", fmt.Sprint(err))
			})
		}
	}
}
