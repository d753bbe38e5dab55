package felixstream

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// inPostgres stores a FelixStream in the database that the Secret "shop" names.
func inPostgres(s *v1alpha1.FelixStream) {
	s.Spec.Durability = v1alpha1.DurabilityPostgres
	s.Spec.Postgres = &v1alpha1.Postgres{SecretRef: v1alpha1.SecretKeyReference{Name: "shop"}}
}

// secret returns a Secret with one value and the given labels.
func secret(name, key, value string, labels map[string]string) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: name, Labels: labels}, Data: map[string][]byte{key: []byte(value)},
	}
}

var (
	granted = map[string]string{v1alpha1.LabelPostgres: "true"}
	kept    = func(value string) *corev1.Secret { return secret("metrics-dsn", "team.shop_uri", value, nil) }
)

// put updates a Secret.
func (w *testEnv) put(s *corev1.Secret) {
	w.t.Helper()
	if err := w.client.Update(w.t.Context(), s); err != nil {
		w.t.Fatal(err)
	}
}

func TestPostgresStreamWaitsForConnectionString(t *testing.T) {
	w := newTestEnv(t, newBroker(func(b *v1alpha1.FelixBroker) { b.Spec.Storage = nil }), newStream(inPostgres))
	sim := w.brokers(3)
	none := func(what, reason string) {
		t.Helper()
		if after := w.reconcile("orders"); after != 5*time.Second {
			t.Errorf("%s: it is looked at again after %s", what, after)
		}
		w.wantReason("orders", v1alpha1.ConditionReady, reason)
		if _, made := sim.Made(orders); made {
			t.Fatalf("%s: it was made", what)
		}
	}
	none("no Secret", v1alpha1.ReasonSecretNotFound)
	unlabelled := secret("shop", "uri", "postgres://1", nil)
	w.create(unlabelled)
	none("a Secret that nobody lets it use", v1alpha1.ReasonSecretNotFound)
	c := meta.FindStatusCondition(w.stream("orders").Status.Conditions, v1alpha1.ConditionReady)
	if !strings.Contains(c.Message, `Secret shop with the label felix.dev/postgres: "true"`) {
		t.Errorf("what is missing is not said: %s", c.Message)
	}
	w.put(secret("shop", "url", "postgres://1", granted))
	none("a Secret without the key", v1alpha1.ReasonSecretInvalid)
	w.put(secret("shop", "uri", "postgres://1", granted))
	none("no copy", v1alpha1.ReasonApplying)
	w.create(kept("postgres://1"))
	w.reconcile("orders")
	made, ok := sim.Made(orders)
	if want := (admin.Database{DSNFile: "shop_uri", Stream: "orders"}); !ok || made.Spec.Database != want || made.Spec.Durability != "Postgres" {
		t.Fatalf("got %+v", made.Spec)
	}
	for kind, reason := range map[string]string{
		v1alpha1.ConditionReady: v1alpha1.ReasonServing, v1alpha1.ConditionDatabaseReachable: v1alpha1.ReasonAsExpected,
		v1alpha1.ConditionConfigApplied: v1alpha1.ReasonApplied, v1alpha1.ConditionPlaced: v1alpha1.ReasonPlaced,
		v1alpha1.ConditionInSync: v1alpha1.ReasonAsExpected, v1alpha1.ConditionSupported: v1alpha1.ReasonAsExpected,
	} {
		w.wantReason("orders", kind, reason)
	}
	// An unchanged state must cause no writes.
	w.count()
	sim.ResetCounts()
	for range 5 {
		w.reconcile("orders")
	}
	if n := sim.Counts(); w.count() > 0 || n.Writes > 0 {
		t.Errorf("brokers: %+v", n)
	}
}

func TestDatabaseErrorsAreReported(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(inPostgres), secret("shop", "uri", "postgres://1", granted), kept("postgres://1"))
	sim := w.brokers(3)
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonServing)
	sim.SetDatabases("connection refused")
	if after := w.reconcile("orders"); after != 5*time.Second {
		t.Errorf("looked at again after %s", after)
	}
	w.wantReason("orders", v1alpha1.ConditionDatabaseReachable, v1alpha1.ReasonDatabaseUnreachable)
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonDatabaseUnreachable)
	sim.SetDatabases("")
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonServing)

	// The password changes, and the brokers have not received it yet.
	w.put(secret("shop", "uri", "postgres://2", granted))
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionConfigApplied, v1alpha1.ReasonApplying)
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonServing)
	w.put(kept("postgres://2"))
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionConfigApplied, v1alpha1.ReasonApplied)

	// After the Secret is deleted, the stream keeps using its last value.
	w.remove(secret("shop", "", "", nil))
	sim.ResetCounts()
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionConfigApplied, v1alpha1.ReasonSecretNotFound)
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonServing)
	if _, ok := sim.Made(orders); !ok || sim.Counts().Writes > 0 {
		t.Error("the stream was touched")
	}
	if s := w.stream("orders"); s.Status.Applied != specHash(desiredSpec(s)) {
		t.Errorf("status %+v", s.Status)
	}
}

func TestStreamInAnotherDatabaseIsNotAdopted(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(inPostgres, func(s *v1alpha1.FelixStream) { s.Spec.AdoptionPolicy = v1alpha1.AdoptionAdopt }),
		secret("shop", "uri", "postgres://1", granted), kept("postgres://1"))
	sim := w.brokers(3)
	if _, err := sim.Make(admin.StreamSpec{Name: orders, Durability: "Postgres", Database: admin.Database{DSNFile: "other_uri"}}); err != nil {
		t.Fatal(err)
	}
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonAlreadyExists)
	w.wantReason("orders", v1alpha1.ConditionDatabaseReachable, v1alpha1.ReasonAlreadyExists)
}

func TestInvalidSecretKeyIsRejected(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(inPostgres, withDeletePolicy, func(s *v1alpha1.FelixStream) { s.Spec.Postgres.SecretRef.Key = "a/b" }))
	sim := w.brokers(3)
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonInvalid)
	if n := sim.Counts(); n.Reads > 0 || n.Writes > 0 {
		t.Errorf("brokers were asked: %+v", n)
	}
	w.remove(w.stream("orders"))
	w.reconcile("orders")
	if !w.isDeleted("orders") {
		t.Error("it does not go")
	}
}

func TestSecretEnqueuesReferencingStreams(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(inPostgres), newStream(inPostgres, withObjectName("second", 0), func(s *v1alpha1.FelixStream) {
		s.Spec.Postgres.SecretRef.Name = "other"
	}), newStream(withObjectName("third", 0)))
	if got := namesOf(w.r.streamsUsingSecret(t.Context(), secret("shop", "", "", nil))); len(got) != 1 || got[0] != "orders" {
		t.Errorf("got %v", got)
	}
	elsewhere := secret("shop", "", "", nil)
	elsewhere.Namespace = "another"
	if got := w.r.streamsUsingSecret(t.Context(), elsewhere); len(got) > 0 {
		t.Errorf("of another namespace: %v", got)
	}
}
