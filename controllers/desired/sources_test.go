package desired

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// admitted describes the sources of each port of the NetworkPolicies among the objects.
func admitted(t *testing.T, b *v1alpha1.FelixBroker, f Facts) (ports map[string]string, problemFields []string) {
	t.Helper()
	all, problems, err := Objects(b, f)
	testkit.Must(t, err)
	short := strings.NewReplacer("app.kubernetes.io/", "", "kubernetes.io/metadata.name", "namespace", "<none>", "")
	ports = map[string]string{}
	for _, object := range all {
		policy, ok := object.(*networkingv1.NetworkPolicy)
		if !ok {
			continue
		}
		for _, rule := range policy.Spec.Ingress {
			var from []string
			for _, p := range rule.From {
				text := short.Replace(metav1.FormatLabelSelector(p.NamespaceSelector) + metav1.FormatLabelSelector(p.PodSelector))
				if p.IPBlock != nil {
					text = fmt.Sprint(p.IPBlock.CIDR, p.IPBlock.Except)
				}
				from = append(from, text)
			}
			if len(from) == 0 {
				from = []string{"all"}
			}
			ports[fmt.Sprint(policy.Name, " ", *rule.Ports[0].Protocol, " ", rule.Ports[0].Port)] = strings.Join(from, " | ")
		}
	}
	for _, p := range problems {
		problemFields = append(problemFields, strings.TrimPrefix(p.Field, "spec.networkPolicy.from."))
	}
	return ports, problemFields
}

func TestNetworkPolicySources(t *testing.T) {
	const (
		clients  = "component=broker,name=felix | component=client,instance=events,managed-by=kubectl-felix,name=felix"
		own      = "component=broker,instance=events,name=felix"
		operator = "namespace=felix-system"
		admins   = own + " | " + operator + " | component=backup,instance=events,managed-by=felix-operator,name=felix" +
			" | component=mirror,instance=events,managed-by=felix-operator,name=felix"
	)
	for name, c := range map[string]struct {
		from                                string
		outside                             bool // the operator runs outside the cluster
		client, admin, http, kafka, metrics string
		problems                            []string
	}{
		"unset": {from: `{}`, client: "all", admin: admins, http: "all", kafka: "all", metrics: "all"},
		"empty": {from: `{client: [], admin: [], http: [], kafka: [], metrics: []}`, client: clients, admin: admins, metrics: operator},
		"listed": {
			from: `{client: [{podSelector: {matchLabels: {app: a}}}], admin: [{podSelector: {matchLabels: {app: b}}}],
				http: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.0.0/16]}}], kafka: [{ipBlock: {cidr: "fd00::/8"}}],
				metrics: [{namespaceSelector: {matchLabels: {team: c}}}]}`,
			client: clients + " | app=a", admin: admins + " | app=b", http: "10.0.0.0/8[10.1.0.0/16]", kafka: "fd00::/8[]", metrics: operator + " | team=c",
		},
		"invalid": {
			from: `{client: [{ipBlock: {cidr: 10.0.0.0/8}}, {ipBlock: {cidr: 10.0.0.1/8}}], admin: [{}],
				http: [{ipBlock: {cidr: 10.0.0.0/8, except: [11.0.0.0/16]}}], kafka: [{podSelector: {matchLabels: {"a b": c}}}],
				metrics: [{namespaceSelector: {matchExpressions: [{key: a, operator: In}]}}]}`,
			client: clients + " | 10.0.0.0/8[]", admin: admins, metrics: operator,
			problems: []string{"client[1]", "admin[0]", "http[0]", "kafka[0]", "metrics[0]"},
		},
		"operator outside the cluster": {
			from: `{admin: [], metrics: []}`, outside: true,
			client: "all", admin: "all", http: "all", kafka: "all", metrics: "all", problems: []string{"admin", "metrics"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, f := broker(), facts()
			b.Spec.Listeners = []v1alpha1.Listener{{Name: "quic", Port: 5000, Type: v1alpha1.ListenerInternal, Transport: v1alpha1.TransportBoth}}
			spec := `{http: {port: 5080}, kafka: {port: 9092}, mirror: {sourceSecret: east}, backup: {}, networkPolicy: {from: ` + c.from + `}}`
			testkit.Must(t, yaml.UnmarshalStrict([]byte(spec), &b.Spec))
			if f.OperatorNamespace = "felix-system"; c.outside {
				f.OperatorNamespace = ""
			}
			// A Go client that copies and writes the object must preserve an empty list.
			text, err := json.Marshal(b.DeepCopy())
			testkit.Must(t, err)
			b = &v1alpha1.FelixBroker{}
			testkit.Must(t, json.Unmarshal(text, b))

			want := map[string]string{
				"events UDP 5000": c.client, "events TCP 5000": c.client, "events TCP 5001": c.admin, "events TCP 5002": own,
				"events TCP 8080": c.metrics, "events-mirror TCP 8080": c.metrics,
			}
			for port, from := range map[string]string{"events TCP 5080": c.http, "events TCP 9092": c.kafka} {
				if from != "" {
					want[port] = from
				}
			}
			got, problems := admitted(t, b, f)
			if diff := cmp.Diff(want, got) + cmp.Diff(c.problems, problems); diff != "" {
				t.Errorf("admitted sources and problems (-want +got):\n%s", diff)
			}
		})
	}
}
