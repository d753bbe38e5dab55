package desired

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/api/v1alpha1"
)

var update = flag.Bool("update", false, "write the golden files anew")

// broker returns a FelixBroker as the API server would, with the given changes applied.
func broker(change ...func(*v1alpha1.FelixBroker)) *v1alpha1.FelixBroker {
	b := &v1alpha1.FelixBroker{
		ObjectMeta: metav1.ObjectMeta{Name: "events", Namespace: "shop", UID: types.UID("11111111-2222-3333-4444-555555555555")},
		Spec: v1alpha1.FelixBrokerSpec{
			Image:   "felix.local/felix:1",
			Storage: &v1alpha1.Storage{Size: resource.MustParse("10Gi")},
		},
	}
	for _, c := range change {
		c(b)
	}
	b.Default()
	return b
}

// facts returns the Facts of a cluster that is bootstrapped and in sync.
func facts(change ...func(*Facts)) Facts {
	f := Facts{
		ClusterID: "c1", Replicas: 3, InSync: true, OperatorNamespace: "felix-system",
		CABundle: []byte("-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n"),
	}
	for _, c := range change {
		c(&f)
	}
	return f
}

func podTemplateOf(labels, annotations map[string]string, spec string) *v1alpha1.PodTemplate {
	t := &v1alpha1.PodTemplate{Labels: labels, Annotations: annotations}
	if spec != "" {
		raw, err := yaml.YAMLToJSON([]byte(spec))
		if err != nil {
			panic(err)
		}
		t.Spec = &runtime.RawExtension{Raw: raw}
	}
	return t
}

// objects calls Objects and fails the test on an error.
func objects(t *testing.T, b *v1alpha1.FelixBroker, f Facts) ([]client.Object, []Problem) {
	t.Helper()
	out, problems, err := Objects(b, f)
	if err != nil {
		t.Fatal(err)
	}
	return out, problems
}

// find returns the object with type T and the given name, or nil.
func find[T client.Object](objects []client.Object, name string) (found T) {
	for _, o := range objects {
		if typed, ok := o.(T); ok && o.GetName() == name {
			return typed
		}
	}
	return found
}

func manifest(t *testing.T, objects []client.Object) []byte {
	t.Helper()
	var out bytes.Buffer
	for _, o := range objects {
		text, err := yaml.Marshal(o)
		if err != nil {
			t.Fatal(err)
		}
		out.WriteString("---\n")
		out.Write(text)
	}
	return out.Bytes()
}

func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v (make it with go test ./controllers/desired -update, and read it)", err)
	}
	if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(string(got), "\n")); diff != "" {
		t.Errorf("%s: the objects are others than they were (-want +got); if that is meant, say why in the commit, as all brokers restart when the pods' template changes:\n%s", path, diff)
	}
}

// externalBroker returns a FelixBroker with every external access setting.
func externalBroker() *v1alpha1.FelixBroker {
	return broker(func(b *v1alpha1.FelixBroker) {
		b.Spec.Listeners = []v1alpha1.Listener{
			{
				Name: "public", Port: 5443, Type: v1alpha1.ListenerLoadBalancer, AdvertisedHostTemplate: "{pod}.felix.example.com",
				Annotations: map[string]string{"dns.example.com/name": "{pod}.felix.example.com", "lb.example.com/class": "udp"},
			},
			{Name: "nodes", Port: 30500, Type: v1alpha1.ListenerNodePort, ExternalTrafficPolicy: "Cluster"},
			{Name: "old", Port: 6000},
		}
	})
}

// fullBroker returns a FelixBroker with every field that affects the generated objects.
func fullBroker() *v1alpha1.FelixBroker {
	return broker(func(b *v1alpha1.FelixBroker) {
		s := &b.Spec
		s.Replicas, s.Voters = new(int32(5)), new(int32(5))
		s.Quorum = &v1alpha1.Quorum{ReplicationFactor: new(int32(5)), Groups: new(int32(16))}
		s.Storage.StorageClassName = new("fast")
		s.Resources = v1alpha1.Resources{
			Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("500m"), corev1.ResourceMemory: resource.MustParse("1Gi")},
			Limits:   corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("2Gi")},
		}
		s.Delivery.SubscriberQueue = v1alpha1.SubscriberQueue{Capacity: 100, MaxBytes: resource.MustParse("1Mi"), OnFull: v1alpha1.QueueCatchUp}
		s.Delivery.Lanes = v1alpha1.Lanes{Count: 8, ShardPolicy: v1alpha1.LaneConnectionIDHash, SingleWriterPerConnection: new(false)}
		s.TLS = v1alpha1.TLS{
			Mode: v1alpha1.TLSCertManager, IssuerRef: &v1alpha1.IssuerReference{Name: "ca", Kind: "ClusterIssuer"},
			ClientAuth: v1alpha1.ClientAuthRequired,
		}
		s.RackTopologyKey = corev1.LabelTopologyRegion
		s.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{
			{MaxSkew: 1, TopologyKey: corev1.LabelHostname, WhenUnsatisfiable: corev1.DoNotSchedule},
		}
		s.PodTemplate = podTemplateOf(map[string]string{"team": "shop"}, map[string]string{"note": "x"}, `
priorityClassName: high
tolerations: [{key: brokers, operator: Exists}]
containers:
- name: felix
  env: [{name: GOGC, value: "200"}]
- name: shipper
  image: shipper:1
`)
	})
}

func TestGolden(t *testing.T) {
	cases := map[string]struct {
		broker *v1alpha1.FelixBroker
		facts  Facts
	}{
		"defaults": {broker(), facts()},
		"founding": {broker(), facts(func(f *Facts) { f.ClusterID, f.CABundle, f.InSync = "", nil, false })},
		"memory":   {broker(func(b *v1alpha1.FelixBroker) { b.Spec.Storage = nil }), facts()},
		"single": {broker(func(b *v1alpha1.FelixBroker) {
			b.Spec.Replicas, b.Spec.Voters = new(int32(1)), new(int32(1))
			b.Spec.Quorum = &v1alpha1.Quorum{ReplicationFactor: new(int32(1))}
		}), facts(func(f *Facts) { f.Replicas, f.OperatorNamespace = 1, "" })},
		"relays":     {relays(), relayFacts()},
		"elsewhere":  {broker(externalUpstream), facts(func(f *Facts) { f.ClusterID = "" })},
		"external":   {externalBroker(), facts()},
		"everything": {fullBroker(), facts(func(f *Facts) { f.Replicas, f.PodMonitorKind, f.CertificateKind = 5, true, true })},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			out, problems := objects(t, c.broker, c.facts)
			text := manifest(t, out)
			for _, p := range problems {
				text = append(text, "# "+p.Condition+" "+p.Reason+" "+p.Field+": "+p.Message+"\n"...)
			}
			golden(t, name+".golden.yaml", text)
		})
	}
}

// External Services use only UDP, and all other ports stay internal.
func TestServicesNeverMixProtocols(t *testing.T) {
	for name, b := range map[string]*v1alpha1.FelixBroker{"defaults": broker(), "external": externalBroker(), "everything": fullBroker()} {
		out, _ := objects(t, b, facts())
		for _, o := range out {
			s, ok := o.(*corev1.Service)
			if !ok || s.Spec.ClusterIP == corev1.ClusterIPNone {
				continue
			}
			for _, p := range s.Spec.Ports {
				if p.Protocol != s.Spec.Ports[0].Protocol {
					t.Errorf("%s: Service %s has %s and %s", name, s.Name, p.Protocol, s.Spec.Ports[0].Protocol)
				}
				if s.Spec.Type != corev1.ServiceTypeClusterIP && p.Protocol != corev1.ProtocolUDP {
					t.Errorf("%s: Service %s exposes %s", name, s.Name, p.Protocol)
				}
			}
		}
	}
}

func TestObjectsBelongToTheBroker(t *testing.T) {
	b := fullBroker()
	out, _ := objects(t, b, facts(func(f *Facts) { f.PodMonitorKind, f.CertificateKind = true, true }))
	names := map[string]bool{}
	for _, o := range out {
		kind := o.GetObjectKind().GroupVersionKind()
		if kind.Kind == "" || kind.Version == "" {
			t.Errorf("%T %s has no kind", o, o.GetName())
		}
		if id := kind.Kind + "/" + o.GetName(); names[id] {
			t.Errorf("%s is there twice", id)
		} else {
			names[id] = true
		}
		if diff := cmp.Diff(Labels(b), o.GetLabels()); diff != "" && o.GetLabels()[LabelListener] == "" {
			t.Errorf("labels of %s %s (-want +got):\n%s", kind.Kind, o.GetName(), diff)
		}
		owner := metav1.GetControllerOf(o)
		switch {
		case kind.Kind == "ClusterRoleBinding":
			if owner != nil || o.GetNamespace() != "" {
				t.Errorf("ClusterRoleBinding belongs to %v in %q: an object of the cluster cannot", owner, o.GetNamespace())
			}
		case owner == nil || owner.UID != b.UID || owner.Kind != v1alpha1.BrokerKind || o.GetNamespace() != b.Namespace:
			t.Errorf("%s %s/%s belongs to %v", kind.Kind, o.GetNamespace(), o.GetName(), owner)
		}
	}
}

// Objects must not modify the spec or the facts, which belong to its caller.
func TestObjectsDoesNotModifyInputs(t *testing.T) {
	for name, b := range map[string]*v1alpha1.FelixBroker{"external": externalBroker(), "everything": fullBroker()} {
		f := facts(func(f *Facts) { f.CertificateKind, f.ClaimSize = true, new(resource.MustParse("1Gi")) })
		was, wasFacts := b.DeepCopy(), f
		first, _ := objects(t, b, f)
		second, _ := objects(t, b, f)
		if diff := cmp.Diff(was, b); diff != "" {
			t.Errorf("%s: the broker was changed (-was +is):\n%s", name, diff)
		}
		if diff := cmp.Diff(wasFacts, f); diff != "" {
			t.Errorf("%s: the facts were changed (-was +is):\n%s", name, diff)
		}
		if diff := cmp.Diff(manifest(t, first), manifest(t, second)); diff != "" {
			t.Errorf("%s: the same makes something else (-first +second):\n%s", name, diff)
		}
	}
}
