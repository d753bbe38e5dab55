package desired

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"felix.dev/felix/api/v1alpha1"
)

// Unsupported settings are reported.
func TestUnsupportedSettingsAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*v1alpha1.FelixBroker)
		want   []string
	}{
		"nothing": {func(*v1alpha1.FelixBroker) {}, nil},
		"autoscaling": {func(b *v1alpha1.FelixBroker) {
			b.Spec.Autoscaling = &v1alpha1.Autoscaling{Mode: v1alpha1.AutoscalingInternal, MaxReplicas: 9}
		}, nil},
		"flush delay": {func(b *v1alpha1.FelixBroker) {
			b.Spec.Delivery.FanoutBatch.FlushDelay = &metav1.Duration{Duration: time.Millisecond / 2}
		}, nil},
		"rack": {func(b *v1alpha1.FelixBroker) { b.Spec.RackTopologyKey = "example.com/rack" }, nil},
		"zone": {func(b *v1alpha1.FelixBroker) { b.Spec.RackTopologyKey = zoneLabel }, nil},
		"relays that hold up publishers": {func(b *v1alpha1.FelixBroker) {
			externalUpstream(b)
			b.Spec.Delivery.SubscriberQueue.OnFull = v1alpha1.QueueBlock
		}, []string{"spec.delivery.subscriberQueue.onFull"}},
		"relays": {externalUpstream, nil},
		"cert-manager is not there": {func(b *v1alpha1.FelixBroker) {
			b.Spec.TLS = v1alpha1.TLS{Mode: v1alpha1.TLSCertManager, IssuerRef: &v1alpha1.IssuerReference{Name: "ca"}}
		}, []string{"spec.tls.mode"}},
	} {
		t.Run(name, func(t *testing.T) {
			b := broker(c.change)
			out, problems := objects(t, b, facts())
			var got []string
			for _, p := range problems {
				got = append(got, p.Field)
				if p.Condition != v1alpha1.ConditionSupported || p.Message == "" || p.Reason == "" {
					t.Errorf("problem %+v: want Supported, a reason and a message", p)
				}
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("problems (-want +got):\n%s", diff)
			}
			if len(out) == 0 {
				t.Error("there are no objects: the rest of the spec is honoured")
			}
		})
	}
}

func TestOptionalObjects(t *testing.T) {
	b := fullBroker()
	with, _ := objects(t, b, facts(func(f *Facts) { f.PodMonitorKind, f.CertificateKind = true, true }))
	if m := find[*unstructured.Unstructured](with, "events"); m == nil || m.GroupVersionKind() != PodMonitorKind {
		t.Errorf("there is no PodMonitor: %v", m)
	}
	c := find[*unstructured.Unstructured](with, "events-server-tls")
	if c == nil || c.GroupVersionKind() != CertificateKind {
		t.Fatalf("there is no Certificate: %v", c)
	}
	if name, _, err := unstructured.NestedString(c.Object, "spec", "secretName"); err != nil || name != ServerSecretName(b) {
		t.Errorf("it goes into %q: %v", name, err)
	}
	without, _ := objects(t, b, Facts{Replicas: 3})
	if len(without) != len(with)-3 {
		t.Errorf("without PodMonitor, Certificate and CA there are %d objects, with them %d", len(without), len(with))
	}
	b.Spec.TLS = v1alpha1.TLS{Mode: v1alpha1.TLSSecret, SecretName: "mine"}
	if got := ServerSecretName(b); got != "mine" {
		t.Errorf("the certificate is in %s, want mine", got)
	}
}

// A node can be drained only while the cluster is fully in sync.
func TestDisruptionBudget(t *testing.T) {
	for name, c := range map[string]struct {
		replicas int32
		inSync   bool
		want     string
	}{"in sync": {3, true, "1"}, "not in sync": {3, false, "0"}, "alone": {1, true, ""}, "hibernated": {0, false, ""}} {
		t.Run(name, func(t *testing.T) {
			out, _ := objects(t, broker(), facts(func(f *Facts) { f.Replicas, f.InSync = c.replicas, c.inSync }))
			got := ""
			if p := find[*policyv1.PodDisruptionBudget](out, "events"); p != nil {
				got = p.Spec.MaxUnavailable.String()
			}
			if got != c.want {
				t.Errorf("%q pods may be away, want %q", got, c.want)
			}
		})
	}
}
