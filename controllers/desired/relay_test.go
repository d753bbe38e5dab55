package desired

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
	felix "felix.dev/felix/broker"
)

// relays returns a relay pool whose upstream is the FelixBroker "core" in the same namespace.
func relays(change ...func(*v1alpha1.FelixBroker)) *v1alpha1.FelixBroker {
	return broker(append([]func(*v1alpha1.FelixBroker){func(b *v1alpha1.FelixBroker) {
		b.Name = "edge"
		b.Spec.Storage, b.Spec.Upstream = nil, &v1alpha1.Upstream{BrokerRef: &v1alpha1.BrokerReference{Name: "core"}}
	}}, change...)...)
}

func relayFacts() Facts { return facts(func(f *Facts) { f.ClusterID, f.UpstreamPort = "", 5443 }) }

// externalUpstream points the relays at an upstream address.
func externalUpstream(b *v1alpha1.FelixBroker) {
	b.Spec.Storage, b.Spec.Upstream = nil, &v1alpha1.Upstream{
		Address: "felix.example.com:5000", CABundle: "-----BEGIN CERTIFICATE-----", TokenSecretRef: &v1alpha1.SecretKeyReference{Name: "away", Key: "jwt"},
	}
}

func TestRelaysAcceptConfiguration(t *testing.T) {
	for name, c := range map[string]struct {
		broker *v1alpha1.FelixBroker
		facts  Facts
		want   felix.Relay
	}{
		"of a FelixBroker": {relays(), relayFacts(), felix.Relay{
			Upstream: felix.Upstream{Addrs: []string{"core.shop.svc:5443"}, CAFile: "/etc/felix/upstream/ca.crt", TokenFile: "/etc/felix/upstream/token"},
			PoolSRV:  "_quic._udp.edge-brokers.shop.svc",
		}},
		"with a transport": {relays(func(b *v1alpha1.FelixBroker) { b.Spec.Upstream.Transport = "QUIC" }), relayFacts(), felix.Relay{
			Upstream: felix.Upstream{
				Addrs: []string{"core.shop.svc:5443"}, CAFile: "/etc/felix/upstream/ca.crt", TokenFile: "/etc/felix/upstream/token", Transport: "quic",
			},
			PoolSRV: "_quic._udp.edge-brokers.shop.svc",
		}},
		"of an address": {broker(externalUpstream), facts(), felix.Relay{
			Upstream: felix.Upstream{Addrs: []string{"felix.example.com:5000"}, CAFile: "/etc/felix/upstream/ca.crt", TokenFile: "/etc/felix/upstream/token"},
			PoolSRV:  "_quic._udp.events-brokers.shop.svc",
		}},
		"with clients outside": {relays(func(b *v1alpha1.FelixBroker) {
			b.Spec.Listeners = []v1alpha1.Listener{{Name: "out", Port: 5000, Type: v1alpha1.ListenerLoadBalancer, AdvertisedHostTemplate: "{pod}.example.com"}}
		}), relayFacts(), felix.Relay{
			Upstream: felix.Upstream{Addrs: []string{"core.shop.svc:5443"}, CAFile: "/etc/felix/upstream/ca.crt", TokenFile: "/etc/felix/upstream/token"},
		}},
		"with readers that hold up": {relays(func(b *v1alpha1.FelixBroker) {
			b.Spec.Delivery.SubscriberQueue.OnFull = v1alpha1.QueueBlock
		}), relayFacts(), felix.Relay{
			Upstream: felix.Upstream{Addrs: []string{"core.shop.svc:5443"}, CAFile: "/etc/felix/upstream/ca.crt", TokenFile: "/etc/felix/upstream/token"},
			PoolSRV:  "_quic._udp.edge-brokers.shop.svc",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := loadConfig(t, c.broker, c.facts)
			if err := cfg.Validate(); err != nil {
				t.Fatalf("a relay refuses its configuration: %v", err)
			}
			if cfg.Relay == nil || cfg.Cluster != nil || cfg.DataDir != "" {
				t.Fatalf("no relay: %+v", cfg)
			}
			if diff := cmp.Diff(c.want, *cfg.Relay); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// Older images reject unknown settings, and a change of the pod template restarts the pods.
func TestHandOverNeedsNoNewSetting(t *testing.T) {
	outside := func(b *v1alpha1.FelixBroker) {
		b.Spec.Listeners = []v1alpha1.Listener{{Name: "out", Port: 5000, Type: v1alpha1.ListenerLoadBalancer, AdvertisedHostTemplate: "{pod}.example.com"}}
	}
	for name, c := range map[string]struct {
		broker    *v1alpha1.FelixBroker
		pool, off string
	}{
		"clients inside":  {relays(), "", ""},
		"clients outside": {relays(outside), "_quic._udp.edge-brokers.shop.svc", ""},
		"brokers":         {broker(outside), "", ""},
		"disabled":        {relays(func(b *v1alpha1.FelixBroker) { b.Spec.DisableHandOver = true }), "", "true"},
	} {
		cm, _, err := ConfigMap(c.broker, relayFacts())
		if err != nil {
			t.Fatal(err)
		}
		off := ""
		for _, e := range brokerEnv(c.broker) {
			if e.Name == "FELIX_DISABLE_HAND_OVER" {
				off = e.Value
			}
		}
		if pool := cm.Data["private-pool-srv"]; pool != c.pool || off != c.off {
			t.Errorf("%s: got the private pool %q and the switch %q, want %q and %q", name, pool, off, c.pool, c.off)
		}
	}
}

// Relays have no volumes and no peers, and scaling does not restart them.
func TestRelaysAreStateless(t *testing.T) {
	few, _ := objects(t, relays(), relayFacts())
	f := relayFacts()
	f.Replicas = 9
	many, _ := objects(t, relays(), f)
	set, other := find[*appsv1.StatefulSet](few, "edge"), find[*appsv1.StatefulSet](many, "edge")
	if diff := cmp.Diff(set.Spec.Template, other.Spec.Template); diff != "" {
		t.Errorf("more relays have another template:\n%s", diff)
	}
	if len(set.Spec.VolumeClaimTemplates) != 0 {
		t.Error("relays have claims")
	}
	for _, v := range set.Spec.Template.Spec.Volumes {
		if v.Name == DataClaim {
			t.Error("relays have data")
		}
	}
	for _, arg := range set.Spec.Template.Spec.Containers[0].Args {
		if strings.Contains(arg, "peer") {
			t.Errorf("a relay is told %s", arg)
		}
	}
	if set.Spec.Template.Annotations[annotationSafeToEvict] != "true" {
		t.Error("nodes cannot be emptied of relays")
	}
	brokers, _ := objects(t, broker(), facts())
	if a := find[*appsv1.StatefulSet](brokers, "events").Spec.Template.Annotations[annotationSafeToEvict]; a != "" {
		t.Error("brokers that keep data are not safe to evict")
	}
}

func TestRelaysWithoutUpstreamHaveOnlyTheCAConfigMap(t *testing.T) {
	out, problems := objects(t, relays(), facts())
	if len(out) != 1 || out[0].GetName() != "edge-ca" || len(problems) != 0 {
		t.Errorf("Objects: got %v and the problems %v, want only ConfigMap edge-ca", out, problems)
	}
}

// The upstream token is valid only for the upstream cluster. Replacing the token or the CA restarts no pod.
func TestRelayUpstreamToken(t *testing.T) {
	set := func(b *v1alpha1.FelixBroker, f Facts) *appsv1.StatefulSet {
		out, _ := objects(t, b, f)
		return find[*appsv1.StatefulSet](out, b.Name)
	}
	projected := func(s *appsv1.StatefulSet) *corev1.ProjectedVolumeSource {
		for _, v := range s.Spec.Template.Spec.Volumes {
			if v.Name == volumeUpstream {
				return v.Projected
			}
		}
		t.Fatal("there is no token")
		return nil
	}
	token := projected(set(relays(), relayFacts())).Sources[0].ServiceAccountToken
	if token == nil || token.Audience != "felix.dev/shop/core" {
		t.Errorf("the token of relays: %+v", token)
	}
	away := broker(externalUpstream)
	secret := projected(set(away, facts())).Sources[0].Secret
	if secret == nil || secret.Name != "away" || secret.Items[0] != (corev1.KeyToPath{Key: "jwt", Path: "token"}) {
		t.Errorf("the token for elsewhere: %+v", secret)
	}
	changed := away.DeepCopy()
	changed.Spec.Upstream.CABundle = "-----BEGIN CERTIFICATE----- another"
	if diff := cmp.Diff(set(away, facts()).Spec.Template, set(changed, facts()).Spec.Template); diff != "" {
		t.Errorf("another authority restarts relays:\n%s", diff)
	}
}
