package felixbroker

import (
	"context"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// postgresStream returns a FelixStream that is stored in the database that a Secret names.
func postgresStream(name, secret string) *v1alpha1.FelixStream {
	s := &v1alpha1.FelixStream{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name}}
	s.Spec.BrokerRef.Name, s.Spec.Durability = "fx", v1alpha1.DurabilityPostgres
	s.Spec.Postgres = &v1alpha1.Postgres{SecretRef: v1alpha1.SecretKeyReference{Name: secret}}
	return s
}

func uri(namespace, name, value, label string) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, Labels: map[string]string{v1alpha1.LabelPostgres: label}},
		Data:       map[string][]byte{"uri": []byte(value)},
	}
}

// copies returns the contents of the brokers' Secret, or nil if it does not exist.
func (b *fixture) copies() map[string]string {
	b.Helper()
	var secret corev1.Secret
	err := b.api.Get(b.Context(), types.NamespacedName{Namespace: "ns", Name: "fx-dsn"}, &secret)
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		b.Fatal(err)
	}
	out := map[string]string{}
	for k, v := range secret.Data {
		out[k] = string(v)
	}
	return out
}

func (b *fixture) wantCopies(what string, want map[string]string) {
	b.Helper()
	b.reconcile()
	if diff := cmp.Diff(want, b.copies()); diff != "" {
		b.Errorf("%s (-want +got)\n%s", what, diff)
	}
}

func (b *fixture) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func TestConnectionStringsAreCopiedAndUpdated(t *testing.T) {
	w := &writes{}
	b := newFixture(t, w.hooks(), newBroker())
	b.ready()
	b.wantCopies("no stream is in a database", nil)
	b.must(b.api.Create(t.Context(), postgresStream("orders", "shop")))
	b.wantCopies("no Secret", nil)
	// The stream cannot use a Secret in another namespace, or one without the label.
	b.must(b.api.Create(t.Context(), uri("other", "shop", "postgres://other", "true")))
	b.must(b.api.Create(t.Context(), uri("ns", "shop", "postgres://1", "no")))
	b.wantCopies("a Secret of another namespace, and one that nobody lets streams use", nil)
	b.must(b.api.Update(t.Context(), uri("ns", "shop", "postgres://1", "true")))
	b.wantCopies("a Secret", map[string]string{"ns.shop_uri": "postgres://1"})

	second, third := postgresStream("second", "shop"), postgresStream("third", "stock")
	third.Spec.Tenant = "acme"
	b.must(b.api.Create(t.Context(), second))
	b.must(b.api.Create(t.Context(), third))
	b.must(b.api.Create(t.Context(), uri("ns", "stock", "postgres://s", "true")))
	elsewhere := postgresStream("elsewhere", "stock")
	elsewhere.Spec.BrokerRef.Name = "another"
	b.must(b.api.Create(t.Context(), elsewhere))
	all := map[string]string{"ns.shop_uri": "postgres://1", "acme.stock_uri": "postgres://s"}
	b.wantCopies("another Secret", all)

	w.n = 0
	for range 3 {
		b.wantCopies("nothing has changed", all)
	}
	if w.n > 0 {
		t.Errorf("%d writes", w.n)
	}
	b.must(b.api.Update(t.Context(), uri("ns", "shop", "postgres://2", "true")))
	all["ns.shop_uri"] = "postgres://2"
	b.wantCopies("another password", all)
	b.must(b.api.Delete(t.Context(), uri("ns", "shop", "", "")))
	b.wantCopies("the Secret is gone, and the streams go on", all)
	if set := b.set(); set.Status.UpdateRevision != "r1" || set.Generation != 1 && set.Generation != 0 {
		t.Errorf("the StatefulSet has changed: %+v", set.ObjectMeta)
	}
}

// A copy is deleted only when no FelixStream and no stream in the cluster uses it.
func TestDSNCopyIsKeptWhileUsed(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(), postgresStream("orders", "shop"), uri("ns", "shop", "postgres://1", "true"))
	b.ready()
	sim := b.world.Sim(b.key)
	name := admin.Name{Tenant: "ns", Namespace: "default", Stream: "orders"}
	if _, err := sim.Make(admin.StreamSpec{Name: name, Durability: "Postgres", Database: admin.Database{DSNFile: "shop_uri"}}); err != nil {
		t.Fatal(err)
	}
	has := map[string]string{"ns.shop_uri": "postgres://1"}
	b.wantCopies("in use", has)
	b.must(b.api.Delete(t.Context(), postgresStream("orders", "shop")))
	sim.ResetCounts()
	for range 3 {
		b.wantCopies("its stream outlives the object", has)
	}
	if n := sim.Counts().Calls["Streams"]; n != 1 {
		t.Errorf("brokers were asked %d times within a minute", n)
	}
	sim.Drop(name)
	b.wantCopies("asked not long ago", has)
	b.clock.SetTime(b.clock.Now().Add(dsnCheckInterval))
	sim.Refuse("Streams", &admin.Error{Code: admin.CodeNoLeader})
	b.wantCopies("brokers do not say", has)
	sim.Refuse("Streams", nil)
	b.clock.SetTime(b.clock.Now().Add(dsnCheckInterval))
	b.wantCopies("nobody needs it", map[string]string{})
}

// A copy that is missing from a stale cache is preserved.
func TestDSNCopySurvivesStaleCache(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(), postgresStream("orders", "shop"), uri("ns", "shop", "postgres://1", "true"))
	b.ready()
	b.wantCopies("made", map[string]string{"ns.shop_uri": "postgres://1"})
	b.r.cfg.Client = staleClient{b.r.cfg.Client}
	b.must(b.api.Delete(t.Context(), postgresStream("orders", "shop")))
	b.must(b.api.Create(t.Context(), postgresStream("second", "stock")))
	b.must(b.api.Create(t.Context(), uri("ns", "stock", "postgres://s", "true")))
	b.wantCopies("another stream", map[string]string{"ns.shop_uri": "postgres://1", "ns.stock_uri": "postgres://s"})
}

func TestForeignSecretIsNotUsedForDSNCopies(t *testing.T) {
	foreign := uri("ns", "fx-dsn", "mine", "")
	b := newFixture(t, interceptor.Funcs{}, newBroker(), postgresStream("orders", "shop"), uri("ns", "shop", "postgres://1", "true"), foreign)
	b.wantCopies("it is another's", map[string]string{"uri": "mine"})
	b.wantCondition(v1alpha1.ConditionReady, "False", v1alpha1.ReasonNameConflict)
}

func TestSecretEnqueuesBrokersOfItsStreams(t *testing.T) {
	third := postgresStream("third", "shop")
	third.Spec.BrokerRef.Name = "another"
	b := newFixture(t, interceptor.Funcs{}, postgresStream("orders", "shop"), postgresStream("second", "shop"), third, postgresStream("fourth", "stock"))
	if got := b.r.brokersForSecret(t.Context(), uri("ns", "shop", "", "")); len(got) != 2 {
		t.Errorf("got %v", got)
	}
	if got := b.r.brokersForSecret(t.Context(), uri("other", "shop", "", "")); len(got) > 0 {
		t.Errorf("of another namespace: %v", got)
	}
	if !isPostgresStream(third) || isPostgresStream(&v1alpha1.FelixStream{}) || isPostgresStream(&corev1.Pod{}) {
		t.Error("which streams queue their broker")
	}
	if dsnCheckInterval > 10*time.Minute {
		t.Error("a password stays for long")
	}
}

// staleClient is a cache that does not yet contain the brokers' connection strings.
type staleClient struct{ client.Client }

func (l staleClient) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	if _, ok := o.(*corev1.Secret); ok && key.Name == "fx-dsn" {
		return apierrors.NewNotFound(corev1.Resource("secrets"), key.Name)
	}
	return l.Client.Get(ctx, key, o, opts...)
}

func TestDatabaseCAIsCopied(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	secret := uri("ns", "shop", "postgres://1", "true")
	secret.Data["ca.crt"] = []byte("PEM")
	b.must(b.api.Create(t.Context(), secret))
	b.must(b.api.Create(t.Context(), postgresStream("orders", "shop")))
	want := map[string]string{"ns.shop_uri": "postgres://1", "ns.shop_uri.ca.crt": "PEM"}
	b.wantCopies("a Secret with a CA", want)
	b.must(b.api.Delete(t.Context(), secret))
	b.wantCopies("after the Secret's deletion", want)
}
