package felixbroker

import (
	"crypto/tls"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

func (b *fixture) read(name string, into client.Object) {
	b.Helper()
	testkit.Must(b, b.api.Get(b.Context(), client.ObjectKey{Namespace: "ns", Name: name}, into))
}

// stop stops a broker and marks its pod unready.
func (b *fixture) stop(name string) {
	b.Helper()
	var pod corev1.Pod
	b.read(name, &pod)
	pod.Status.Conditions = nil
	testkit.Must(b, b.api.Status().Update(b.Context(), &pod))
	b.world.Sim(b.key).Stop(name)
	b.world.Sim(b.key).Step()
}

func TestDisruptionBudgetIsUpdatedWhilePaused(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	is := b.broker()
	is.Spec.State = v1alpha1.StatePaused
	testkit.Must(t, b.api.Update(t.Context(), is))
	check := func(ready int32, unready bool) {
		t.Helper()
		b.reconcile()
		var budget policyv1.PodDisruptionBudget
		b.read("fx", &budget)
		if s := budget.Spec; s.MaxUnavailable.IntVal != ready || (s.UnhealthyPodEvictionPolicy != nil) != unready {
			t.Errorf("budget %v, want maxUnavailable %d and eviction of unready pods %t", &s, ready, unready)
		}
	}
	check(1, false)
	b.stop("fx-2")
	check(0, true)
	b.stop("fx-1")
	check(0, false)
}

func TestNodeZonesArePublishedWithoutRestart(t *testing.T) {
	t.Run("brokers", func(t *testing.T) { testNodeZones(t, func(*brokerObject) {}) })
	t.Run("relays", func(t *testing.T) { testNodeZones(t, relays) })
}

func testNodeZones(t *testing.T, role func(*brokerObject)) {
	node := func(name, rack string) *corev1.Node {
		return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"rack": rack}}}
	}
	b := newFixture(t, interceptor.Funcs{}, newBroker(role, func(b *brokerObject) { b.Spec.RackTopologyKey = "rack" }), coreBroker(), node("n1", "a"))
	b.ready()
	before := b.set().Spec.Template
	testkit.Must(t, b.api.Create(t.Context(), node("n2", "b")))
	var pod corev1.Pod
	b.read("fx-1", &pod)
	pod.Spec.NodeName = "n2"
	testkit.Must(t, b.api.Update(t.Context(), &pod))
	b.reconcile()
	var config corev1.ConfigMap
	b.read("fx-config", &config)
	if got := config.Data["node-zones.json"]; got != `{"n1":"a","n2":"b"}` {
		t.Errorf("zones %s", got)
	}
	if diff := cmp.Diff(before, b.set().Spec.Template); diff != "" {
		t.Errorf("the pod template changed:\n%s", diff)
	}
}

func TestServerCertificateCoversClusterDomain(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.r.cfg.ClusterDomain = "corp.example"
	b.reconcile()
	var secret corev1.Secret
	b.read("fx-server-tls", &secret)
	pair, err := tls.X509KeyPair(secret.Data["tls.crt"], secret.Data["tls.key"])
	testkit.Must(t, err)
	for _, host := range []string{"fx-1.fx-brokers.ns.svc.corp.example", "fx.ns.svc.corp.example", "fx.ns.svc"} {
		testkit.Must(t, pair.Leaf.VerifyHostname(host))
	}
}

// warnings reconciles and returns the new Warning events.
func (b *fixture) warnings() (all []string) {
	b.reconcile()
	for len(b.recorder.Events) > 0 {
		if e := <-b.recorder.Events; strings.HasPrefix(e, corev1.EventTypeWarning) {
			all = append(all, e)
		}
	}
	return all
}

// A new cluster balances its leaders just after it first becomes healthy.
func TestLeaderChangeCausesWarningsOnlyIfItLasts(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(func(b *brokerObject) { b.CreationTimestamp = metav1.Now() }))
	b.r.cfg.PollInterval = time.Millisecond
	b.ready()
	b.warnings()
	sim := b.world.Sim(b.key)
	electing := func(is bool) {
		sim.SetLeaderless(1, is)
		sim.SetInSync("fx-1", !is)
		for range 5 {
			sim.Step()
		}
	}
	after := func(d time.Duration) string {
		b.clock.SetTime(b.clock.Now().Add(d))
		return strings.Join(b.warnings(), "\n")
	}
	electing(true)
	early := after(0) + after(10*time.Second)
	b.wantCondition(v1alpha1.ConditionReady, "False", v1alpha1.ReasonLeaderless)
	b.wantCondition(v1alpha1.ConditionQuorumHealthy, "False", v1alpha1.ReasonAtQuorumEdge)
	electing(false)
	early += after(0) + after(time.Minute)
	electing(true)
	if early += after(0); early != "" {
		t.Errorf("warnings during an election:\n%s", early)
	}
	if got := after(time.Minute); !strings.Contains(got, v1alpha1.ReasonLeaderless) || !strings.Contains(got, v1alpha1.ReasonAtQuorumEdge) {
		t.Errorf("warnings after a minute without a leader: %q", got)
	}
	if got := after(time.Minute); got != "" {
		t.Errorf("repeated warnings: %s", got)
	}
}

func TestNoWarningsDuringBootstrap(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(func(b *brokerObject) { b.CreationTimestamp = metav1.Now() }))
	b.reconcile()
	set := b.set()
	set.Status.UpdateRevision = "r1"
	testkit.Must(t, b.api.Status().Update(t.Context(), set))
	for n := range int32(3) {
		b.startPod(b.set(), n)
		for range 5 {
			if got := b.warnings(); len(got) > 0 {
				t.Errorf("with %d brokers: %q", n+1, got)
			}
			b.world.Sim(b.key).Step()
		}
	}
	b.wantCondition(v1alpha1.ConditionHealthy, "True", v1alpha1.ReasonAsExpected)
	b.stop("fx-2")
	if len(b.warnings()) == 0 {
		t.Error("no warning for a broker that fails after bootstrap")
	}
}

func TestLostVolumeIsInStatus(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	var claim corev1.PersistentVolumeClaim
	b.read("data-fx-1", &claim)
	claim.Status.Phase = corev1.ClaimLost
	testkit.Must(t, b.api.Status().Update(t.Context(), &claim))
	b.reconcile()
	if got := b.broker().Status.Brokers; got[0].VolumeLost != "" || !strings.Contains(got[1].VolumeLost, "pv-1") {
		t.Errorf("brokers %+v", got)
	}
}

func TestOnlyClientsTrustPublicIssuer(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(func(b *brokerObject) { b.Spec.TLS.Public = &v1alpha1.PublicCertificate{SecretName: "acme"} }))
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionCertificatesValid, "False", v1alpha1.ReasonSecretMissing)
	ca := testkit.NewCA(t, "public")
	cert, key := testkit.EncodePEM(t, ca.Server("felix.example.com"))
	testkit.Must(t, b.api.Create(t.Context(), &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "acme"}, Data: map[string][]byte{"tls.crt": append(cert, ca.PEM()...), "tls.key": key},
	}))
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionCertificatesValid, "False", v1alpha1.ReasonExpiringSoon) // it is valid for an hour
	var clients corev1.ConfigMap
	var operator corev1.Secret
	b.read("fx-ca", &clients)
	b.read("fx-operator-tls", &operator)
	if diff := cmp.Diff(string(operator.Data["ca.crt"])+string(ca.PEM()), clients.Data["ca.crt"]); diff != "" {
		t.Errorf("the clients' bundle is not the operator's plus the public issuer:\n%s", diff)
	}
}
