//go:build controllers

package controllers

import (
	"fmt"
	"maps"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
)

// inDatabase stores a stream in the database of the Secret "shop".
func inDatabase(s *v1alpha1.FelixStream) {
	s.Spec.Durability = v1alpha1.DurabilityPostgres
	s.Spec.Postgres = &v1alpha1.Postgres{SecretRef: v1alpha1.SecretKeyReference{Name: "shop"}}
}

// uri returns a Secret with a connection string, as an application would have.
func (l *testEnv) uri(name, value string) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: name}, Data: map[string][]byte{"uri": []byte(value)},
	}
}

func (l *testEnv) editSecret(name string, change func(*corev1.Secret)) {
	l.Helper()
	var is corev1.Secret
	l.must(l.client.Get(l.Context(), types.NamespacedName{Namespace: l.namespace, Name: name}, &is))
	change(&is)
	l.must(l.client.Update(l.Context(), &is))
}

func grant(s *corev1.Secret) { s.Labels = map[string]string{v1alpha1.LabelPostgres: "true"} }

// copied waits until the brokers' Secret contains exactly want.
func (l *testEnv) copied(want map[string]string) {
	l.Helper()
	l.eventually(fmt.Sprintf("copies %v", want), func() error {
		var is corev1.Secret
		if err := l.client.Get(l.Context(), types.NamespacedName{Namespace: l.namespace, Name: "fx-dsn"}, &is); err != nil {
			return err
		}
		got := map[string]string{}
		for k, v := range is.Data {
			got[k] = string(v)
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("got %v", got)
		}
		return nil
	})
}

// The stream is created once its Secret is labelled, the copied Secret tracks the original, and database errors are
// reported. The records and the copy outlive the object for as long as the stream exists. No pod is restarted.
func TestPostgresStreamLifecycle(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	pods := l.podUIDs()
	s := l.createStream(l.newStream("orders", inDatabase))
	l.streamUntil(s, "Ready=False/SecretNotFound", "DatabaseReachable=Unknown", "Supported=True")
	l.must(l.client.Create(l.Context(), l.uri("shop", "postgres://1")))
	l.streamUntil(s, "Ready=False/SecretNotFound") // the Secret is not labelled
	l.editSecret("shop", grant)
	l.copied(map[string]string{l.namespace + ".shop_uri": "postgres://1"})
	l.served(s)
	l.streamUntil(s, "DatabaseReachable=True")
	made, ok := l.storedStream(s)
	if !ok || made.Spec.Database.DSNFile != "shop_uri" || made.Spec.Durability != "Postgres" {
		t.Errorf("made %+v", made.Spec)
	}

	l.editSecret("shop", func(s *corev1.Secret) { s.Data["uri"] = []byte("postgres://2") })
	l.copied(map[string]string{l.namespace + ".shop_uri": "postgres://2"})
	l.served(s)

	sim := l.brokers(b)
	sim.SetDatabases("connection refused")
	l.streamUntil(s, "Ready=False/DatabaseUnreachable", "DatabaseReachable=False/DatabaseUnreachable", "ConfigApplied=True")
	sim.SetDatabases("")
	l.served(s)

	l.must(l.client.Delete(l.Context(), l.uri("shop", "")))
	l.streamUntil(s, "ConfigApplied=False/SecretNotFound", "Ready=True")
	l.copied(map[string]string{l.namespace + ".shop_uri": "postgres://2"})

	// With Retain, the stream and its copied Secret outlive the object.
	l.deleteAndWait(s)
	l.clock.advance(leftoverPollWait)
	l.expectConverged(b)
	l.copied(map[string]string{l.namespace + ".shop_uri": "postgres://2"})
	l.brokers(b).Drop(made.Spec.Name)
	l.clock.advance(leftoverPollWait)
	l.copied(map[string]string{})
	if now := l.podUIDs(); !maps.Equal(pods, now) {
		t.Errorf("pods were replaced: %v, %v", pods, now)
	}
}

// leftoverPollWait exceeds the interval at which the operator asks brokers which Secrets they still use.
const leftoverPollWait = 90 * time.Second

// podUIDs returns the UIDs of the namespace's pods.
func (l *testEnv) podUIDs() map[string]types.UID {
	l.Helper()
	var pods corev1.PodList
	l.must(l.client.List(l.Context(), &pods, client.InNamespace(l.namespace)))
	out := map[string]types.UID{}
	for i := range pods.Items {
		out[pods.Items[i].Name] = pods.Items[i].UID
	}
	return out
}

// A stream cannot use a Secret in another namespace, even a labelled one, nor the brokers' own Secret of copies.
func TestStreamUsesOnlySecretsOfItsNamespace(t *testing.T) {
	l := newTestEnv(t)
	l.create(l.newBroker())
	other := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "other-"}}
	l.must(l.client.Create(l.Context(), other))
	elsewhere := l.uri("shop", "postgres://other")
	elsewhere.Namespace = other.Name
	grant(elsewhere)
	l.must(l.client.Create(l.Context(), elsewhere))
	s := l.createStream(l.newStream("orders", inDatabase))
	l.streamUntil(s, "Ready=False/SecretNotFound")
	key := l.createStream(l.newStream("key", inDatabase, func(s *v1alpha1.FelixStream) {
		s.Spec.Postgres.SecretRef = v1alpha1.SecretKeyReference{Name: "fx-ca", Key: "ca.key"}
	}))
	l.streamUntil(key, "Ready=False/SecretNotFound")
	if _, made := l.storedStream(s); made {
		t.Error("it was made")
	}
	var is corev1.Secret
	err := l.client.Get(l.Context(), types.NamespacedName{Namespace: l.namespace, Name: "fx-dsn"}, &is)
	if !apierrors.IsNotFound(err) {
		t.Errorf("there are copies: %v, %v", is.Data, err)
	}
}

func TestConvergedPostgresStreamCausesNoWrites(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	secret := l.uri("shop", "postgres://1")
	grant(secret)
	l.must(l.client.Create(l.Context(), secret))
	l.served(l.createStream(l.newStream("a", inDatabase, withDeletePolicy)))
	s := l.createStream(l.newStream("b", inDatabase, withDeletePolicy))
	l.served(s)
	l.expectConverged(b)
	l.deleteAndWait(s)
	if _, ok := l.storedStream(s); ok {
		t.Error("the stream is still there")
	}
}
