//go:build chart

package chart

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apiextensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/api/v1alpha1"
)

// scheme returns a scheme with all kinds in the chart except the Prometheus operator's.
func scheme(t *testing.T) *runtime.Scheme {
	t.Helper()
	s := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{clientgoscheme.AddToScheme, apiextensions.AddToScheme, v1alpha1.AddToScheme} {
		if err := add(s); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// rendered maps "Kind namespace/name" to objects, each decoded strictly as its own type.
type rendered map[string]runtime.Object

var jobHash = regexp.MustCompile(`^(Job .*)-[0-9a-f]{10}$`)

// renderedName returns an object's key in rendered. It omits the hash that helm template appends to a Job's name.
func renderedName(u *unstructured.Unstructured) string {
	return jobHash.ReplaceAllString(fmt.Sprintf("%s %s/%s", u.GetKind(), u.GetNamespace(), u.GetName()), "$1")
}

func decode(t *testing.T, into rendered, all []unstructured.Unstructured) {
	t.Helper()
	decoder := serializer.NewCodecFactory(scheme(t), serializer.EnableStrict).UniversalDeserializer()
	for i := range all {
		u := &all[i]
		name := renderedName(u)
		if into[name] != nil {
			t.Errorf("%s is there twice", name)
		}
		if strings.HasPrefix(u.GetAPIVersion(), "monitoring.coreos.com/") {
			into[name] = u
			continue
		}
		text, err := u.MarshalJSON()
		if err != nil {
			t.Fatal(err)
		}
		object, _, err := decoder.Decode(text, nil, nil)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		into[name] = object
		if m, ok := object.(*corev1.ConfigMap); ok && m.Data["objects.yaml"] != "" {
			decode(t, into, objects(t, m.Data["objects.yaml"]))
		}
	}
}

// render renders the chart as release felix in namespace fx.
func render(t *testing.T, values string) rendered {
	t.Helper()
	r := rendered{}
	decode(t, r, objects(t, must(t, values, "template", "felix", chartDir, "--namespace", "fx")))
	return r
}

// get returns one of the rendered objects.
func get[T runtime.Object](t *testing.T, r rendered, name string) T {
	t.Helper()
	object, ok := r[name].(T)
	if !ok {
		t.Fatalf("there is no %s, but %v", name, slices.Sorted(maps.Keys(r)))
	}
	return object
}

func TestLint(t *testing.T) {
	for _, values := range []string{"", read(t, "testdata/everything.yaml")} {
		if out, err := helm(t, values, "lint", "--strict", chartDir); err != nil {
			t.Error(out, err)
		}
	}
}

// Checks a release's objects with the default values and with every feature enabled.
func TestObjects(t *testing.T) {
	common := []string{
		"ClusterRole /felix-broker", "ClusterRole /felix-edit", "ClusterRole /felix-operator", "ClusterRole /felix-operator-cluster",
		"ClusterRole /felix-view", "ClusterRole /felix-namespace-admin", "ClusterRoleBinding /felix-operator-cluster",
		"CustomResourceDefinition /felixbrokers.felix.dev", "CustomResourceDefinition /felixstreams.felix.dev", "CustomResourceDefinition /felixcaches.felix.dev",
		"Deployment fx/felix-operator", "Role fx/felix-operator-lease", "RoleBinding fx/felix-operator-lease",
		"Service fx/felix-operator-metrics", "ServiceAccount fx/felix-operator",
	}
	policies := []string{
		"ValidatingAdmissionPolicy /felix-operator-bindings", "ValidatingAdmissionPolicyBinding /felix-operator-bindings",
		"ValidatingAdmissionPolicy /felix-operator-resources", "ValidatingAdmissionPolicyBinding /felix-operator-resources",
		"ValidatingAdmissionPolicy /felix-operator-objects", "ValidatingAdmissionPolicyBinding /felix-operator-objects",
	}
	tests := func(namespace string) (names []string) {
		for _, kind := range []string{"FelixStream", "Job", "Role", "RoleBinding", "ServiceAccount"} {
			names = append(names, kind+" "+namespace+"/felix-test")
		}
		return names
	}
	for name, c := range map[string]struct {
		values string
		want   []string
	}{
		"as it is": {want: slices.Concat(common, policies, tests("fx"), []string{"ClusterRoleBinding /felix-operator", "FelixBroker fx/felix-test"})},
		"without admission policies": {
			values: `rbac: {admissionPolicy: false}`,
			want:   slices.Concat(common, tests("fx"), []string{"ClusterRoleBinding /felix-operator", "FelixBroker fx/felix-test"}),
		},
		"everything": {values: read(t, "testdata/everything.yaml"), want: slices.Concat(common, policies, tests("shop"), []string{
			"ConfigMap fx/felix-dashboard", "ConfigMap shop/felix-resources", "FelixBroker shop/felix", "FelixBroker shop/other",
			"FelixStream shop/orders", "FelixStream shop/ticks", "FelixCache shop/sessions", "Job shop/felix-objects", "PodMonitor fx/felix-operator", "PrometheusRule fx/felix",
			"Role shop/desk-reads", "Role shop/felix-objects", "Role shop/felix-shop-publish-subscribe",
			"RoleBinding fx/felix-operator", "RoleBinding shop/desk-reads", "RoleBinding shop/felix-objects", "RoleBinding shop/felix-operator",
			"RoleBinding shop/felix-shop-publish-subscribe", "ServiceAccount shop/felix-objects",
		})},
		"the second operator of a cluster": {
			values: `{watchNamespaces: [a], crds: {install: false}, rbac: {brokerRole: false, userRoles: false}, metrics: {service: false}, serviceAccount: {create: false, name: mine}}`,
			want: slices.Concat(policies, tests("a"), []string{
				"ClusterRole /felix-operator", "ClusterRole /felix-operator-cluster", "ClusterRoleBinding /felix-operator-cluster", "Deployment fx/felix-operator",
				"FelixBroker a/felix-test", "Role fx/felix-operator-lease", "RoleBinding a/felix-operator", "RoleBinding fx/felix-operator-lease",
			}),
		},
	} {
		t.Run(name, func(t *testing.T) {
			slices.Sort(c.want)
			if diff := cmp.Diff(c.want, slices.Sorted(maps.Keys(render(t, c.values)))); diff != "" {
				t.Errorf("objects (-want +got):\n%s", diff)
			}
		})
	}
}

// The chart's operator has the same container, permissions and roles as that of config/.
func TestSameAsConfig(t *testing.T) {
	r := render(t, "")
	var want appsv1.Deployment
	readYAML(t, root+"/config/manager/deployment.yaml", &want)
	pod, wanted := get[*appsv1.Deployment](t, r, "Deployment fx/felix-operator").Spec.Template.Spec, want.Spec.Template.Spec
	container, theirs := &pod.Containers[0], &wanted.Containers[0]
	theirs.Image = container.Image
	for _, arg := range theirs.Args {
		if !slices.Contains(container.Args, arg) {
			t.Errorf("arguments %v, want %s too", container.Args, arg)
		}
	}
	theirs.Args = container.Args
	if diff := cmp.Diff(wanted, pod); diff != "" {
		t.Errorf("pod (-config/manager +chart):\n%s", diff)
	}

	for document := range strings.SplitSeq(strings.TrimPrefix(read(t, root+"/config/rbac/role.yaml"), "---\n"), "\n---\n") {
		var role rbacv1.ClusterRole
		if err := yaml.Unmarshal([]byte(document), &role); err != nil {
			t.Fatal(err)
		}
		var rules []rbacv1.PolicyRule
		if role.Kind == "Role" {
			rules = get[*rbacv1.Role](t, r, "Role fx/"+role.Name).Rules
		} else {
			rules = get[*rbacv1.ClusterRole](t, r, "ClusterRole /"+role.Name).Rules
		}
		if diff := cmp.Diff(role.Rules, rules); diff != "" {
			t.Errorf("%s (-config/rbac +chart):\n%s", role.Name, diff)
		}
	}
	users := map[string][]rbacv1.PolicyRule{}
	for document := range strings.SplitSeq(read(t, root+"/config/rbac/user_roles.yaml"), "\n---\n") {
		var role rbacv1.ClusterRole
		if err := yaml.Unmarshal([]byte(document), &role); err != nil {
			t.Fatal(err)
		}
		users[role.Name] = role.Rules
	}
	for name, rules := range users {
		if diff := cmp.Diff(rules, get[*rbacv1.ClusterRole](t, r, "ClusterRole /"+name).Rules); diff != "" {
			t.Errorf("%s (-config/rbac +chart):\n%s", name, diff)
		}
	}
}

// The kinds are those of config/crd, in templates, and marked to stay. So is the role that running brokers need.
func TestCRDsAreRetained(t *testing.T) {
	r := render(t, "")
	const keep = "helm.sh/resource-policy"
	for _, plural := range []string{"felixbrokers", "felixstreams", "felixcaches"} {
		got := get[*apiextensions.CustomResourceDefinition](t, r, "CustomResourceDefinition /"+plural+".felix.dev")
		if got.Annotations[keep] != "keep" {
			t.Errorf("%s goes with the release", plural)
		}
		delete(got.Annotations, keep)
		var want apiextensions.CustomResourceDefinition
		readYAML(t, root+"/config/crd/bases/felix.dev_"+plural+".yaml", &want)
		if diff := cmp.Diff(&want, got); diff != "" {
			t.Errorf("%s (-config/crd +chart):\n%s", plural, diff)
		}
	}
	if get[*rbacv1.ClusterRole](t, r, "ClusterRole /felix-broker").Annotations[keep] != "keep" {
		t.Error("brokers that run on lose their role")
	}
}

// The operator has permissions only in the watched namespaces.
func TestWatchNamespaces(t *testing.T) {
	r := render(t, `{watchNamespaces: [a, b]}`)
	if _, everywhere := r["ClusterRoleBinding /felix-operator"]; everywhere {
		t.Error("the operator has rights everywhere")
	}
	account := []rbacv1.Subject{{Kind: "ServiceAccount", Name: "felix-operator", Namespace: "fx"}}
	for _, namespace := range []string{"a", "b"} {
		binding := get[*rbacv1.RoleBinding](t, r, "RoleBinding "+namespace+"/felix-operator")
		if diff := cmp.Diff(account, binding.Subjects); diff != "" || binding.RoleRef.Name != "felix-operator" || binding.RoleRef.Kind != "ClusterRole" {
			t.Errorf("%s: %v\n%s", namespace, binding.RoleRef, diff)
		}
	}
	args := get[*appsv1.Deployment](t, r, "Deployment fx/felix-operator").Spec.Template.Spec.Containers[0].Args
	if !slices.Contains(args, "--namespaces=a,b") {
		t.Errorf("arguments %v", args)
	}
	// The test broker is in a watched namespace.
	get[*v1alpha1.FelixBroker](t, r, "FelixBroker a/felix-test")
}

// Every operator value reaches the pod.
func TestOperatorValues(t *testing.T) {
	r := render(t, read(t, "testdata/everything.yaml"))
	d := get[*appsv1.Deployment](t, r, "Deployment fx/felix-operator")
	pod := d.Spec.Template
	container := pod.Spec.Containers[0]
	want := []string{
		"--leader-elect", "--log-level=debug", "--log-format=text", "--workers=8", "--poll-interval=10s", "--namespaces=fx,shop",
		"--pod-monitor-labels=release=prometheus", "--shutdown-timeout=10s",
	}
	if diff := cmp.Diff(want, container.Args); diff != "" {
		t.Errorf("arguments (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]corev1.EnvVar{{Name: "GOMEMLIMIT", Value: "870MiB"}, {Name: "GOGC", Value: "200"}}, container.Env); diff != "" {
		t.Errorf("variables (-want +got):\n%s", diff)
	}
	if *d.Spec.Replicas != 2 || container.Image != "registry.example.com/felix:1.2" || container.ImagePullPolicy != corev1.PullAlways ||
		container.Resources.Limits.Memory().String() != "1Gi" || pod.Annotations["example.com/a"] != "b" || pod.Labels["example.com/team"] != "streams" ||
		pod.Spec.NodeSelector["kubernetes.io/os"] != "linux" || len(pod.Spec.Tolerations) != 1 || pod.Spec.Affinity.PodAntiAffinity == nil ||
		len(pod.Spec.TopologySpreadConstraints) != 1 || pod.Spec.PriorityClassName != "system-cluster-critical" || len(pod.Spec.ImagePullSecrets) != 1 {
		t.Errorf("pod %+v", pod)
	}
	for name, value := range d.Spec.Selector.MatchLabels {
		if pod.Labels[name] != value {
			t.Errorf("the Deployment selects %s=%s, and its pods have %v", name, value, pod.Labels)
		}
	}
	if diff := cmp.Diff(d.Spec.Selector.MatchLabels, get[*corev1.Service](t, r, "Service fx/felix-operator-metrics").Spec.Selector); diff != "" {
		t.Errorf("the Service selects others:\n%s", diff)
	}
}

// Brokers, streams and access match the values. A broker's image defaults to the chart's.
func TestOwnObjects(t *testing.T) {
	r := render(t, read(t, "testdata/everything.yaml"))
	felix, other := get[*v1alpha1.FelixBroker](t, r, "FelixBroker shop/felix"), get[*v1alpha1.FelixBroker](t, r, "FelixBroker shop/other")
	if felix.Spec.Image != "registry.example.com/felix:1.2" || other.Spec.Image != "registry.example.com/felix:1.1" {
		t.Errorf("images %s, %s", felix.Spec.Image, other.Spec.Image)
	}
	if *felix.Spec.Replicas != 3 || felix.Spec.Storage.Size.String() != "10Gi" || felix.Annotations["example.com/owner"] != "shop" {
		t.Errorf("broker %+v", felix)
	}
	if s := get[*v1alpha1.FelixStream](t, r, "FelixStream shop/orders"); s.Spec.Shards != 4 || s.Spec.Durability != v1alpha1.DurabilityQuorum {
		t.Errorf("stream %+v", s)
	}
	want := []rbacv1.PolicyRule{{APIGroups: []string{"felix.dev"}, Resources: []string{"felixstreams"}, ResourceNames: []string{"orders"}, Verbs: []string{"publish", "subscribe"}}}
	if diff := cmp.Diff(want, get[*rbacv1.Role](t, r, "Role shop/felix-shop-publish-subscribe").Rules); diff != "" {
		t.Errorf("access (-want +got):\n%s", diff)
	}
	if s := get[*rbacv1.RoleBinding](t, r, "RoleBinding shop/desk-reads").Subjects[0]; s.Namespace != "desk" || s.Name != "desk" {
		t.Errorf("access of another namespace's account: %+v", s)
	}
}

// The helm test pod targets the right broker, has only a token for it, and has no other permissions.
func TestHelmTest(t *testing.T) {
	for name, c := range map[string]struct{ values, namespace, broker, addr string }{
		"its own":     {"", "fx", "felix-test", "felix-test.fx.svc:5000"},
		"from values": {read(t, "testdata/everything.yaml"), "shop", "felix", "felix.shop.svc:6000"},
		"named":       {`{test: {broker: main}}`, "fx", "main", "main.fx.svc:5000"},
	} {
		t.Run(name, func(t *testing.T) {
			r := render(t, c.values)
			pod := get[*batchv1.Job](t, r, "Job "+c.namespace+"/felix-test").Spec.Template.Spec
			if pod.AutomountServiceAccountToken == nil || *pod.AutomountServiceAccountToken {
				t.Error("the pod has a token for the API server")
			}
			sources := pod.Volumes[0].Projected.Sources
			if got := sources[0].ServiceAccountToken.Audience; got != "felix.dev/"+c.namespace+"/"+c.broker {
				t.Errorf("audience %s", got)
			}
			if got := sources[1].ConfigMap.Name; got != c.broker+"-ca" {
				t.Errorf("CA bundle %s", got)
			}
			for _, container := range slices.Concat(pod.InitContainers, pod.Containers) {
				env := map[string]string{}
				for _, e := range container.Env {
					env[e.Name] = e.Value
				}
				if env["FELIX_ADDR"] != c.addr || env["FELIX_TENANT"] != c.namespace {
					t.Errorf("%s asks %v", container.Name, env)
				}
			}
			if got := get[*v1alpha1.FelixStream](t, r, "FelixStream "+c.namespace+"/felix-test").Spec; got.BrokerRef.Name != c.broker || got.DeletionPolicy != v1alpha1.StreamDelete {
				t.Errorf("stream %+v", got)
			}
			if got := get[*rbacv1.Role](t, r, "Role "+c.namespace+"/felix-test").Rules; len(got) != 1 || !slices.Equal(got[0].ResourceNames, []string{"felix-test"}) {
				t.Errorf("it may %v", got)
			}
		})
	}
}

// Disabling an alert leaves the others unchanged.
func TestAlertsFromValues(t *testing.T) {
	r := render(t, read(t, "testdata/everything.yaml"))
	rule := get[*unstructured.Unstructured](t, r, "PrometheusRule fx/felix")
	var file struct{ Groups []any }
	readYAML(t, chartDir+"/files/alerts.yaml", &file)
	groups, _, err := unstructured.NestedSlice(rule.Object, "spec", "groups")
	if err != nil || len(groups) != len(file.Groups) {
		t.Fatalf("%d groups, want %d: %v", len(groups), len(file.Groups), err)
	}
	if diff := cmp.Diff(file.Groups[:len(groups)-1], groups[:len(groups)-1]); diff != "" {
		t.Errorf("alerts (-file +rendered):\n%s", diff)
	}
	if text := fmt.Sprint(groups); strings.Contains(text, "FelixOperatorAbsent") || !strings.Contains(text, "FelixOperatorActionsFail") {
		t.Error("the alert that is disabled is there, or others are not")
	}
}

// No Service of the chart mixes protocols, and none is a load balancer.
func TestServices(t *testing.T) {
	for name, object := range render(t, read(t, "testdata/everything.yaml")) {
		service, ok := object.(*corev1.Service)
		if !ok {
			continue
		}
		for _, port := range service.Spec.Ports {
			if port.Protocol != "" && port.Protocol != corev1.ProtocolTCP || service.Spec.Type != "" {
				t.Errorf("%s: %+v", name, service.Spec)
			}
		}
	}
}
