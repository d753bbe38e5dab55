//go:build controllers

package controllers

import (
	"os"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"
)

// The test acts as the scheduler and the kubelet. It is not parallel, because other tests' operators would see its node.
func TestClientZoneRecipes(t *testing.T) {
	const zone = "eu-west-1a"
	l, ctx, api := &testEnv{T: t}, t.Context(), kubernetes.NewForConfigOrDie(apiServer)
	page, err := os.ReadFile("../../../docs/guides/zones.md")
	l.must(err)
	server, err := api.ServerVersion()
	l.must(err)
	wants := []string{zone, ""}
	if version.MustParseGeneric(server.GitVersion).AtLeast(version.MajorMinor(1, 35)) {
		wants[1] = zone
	}
	recipes := strings.Split(string(page), "```yaml\n")[1:]
	if len(recipes) != len(wants) {
		t.Fatalf("recipes in the guide: got %d, want %d", len(recipes), len(wants))
	}
	nodes, pods := api.CoreV1().Nodes(), api.CoreV1().Pods(metav1.NamespaceDefault)
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "client-zone", Labels: labels.Set{corev1.LabelTopologyZone: zone}}}
	_, err = nodes.Create(ctx, node, metav1.CreateOptions{})
	l.must(err)
	defer func() { l.must(nodes.Delete(ctx, node.Name, metav1.DeleteOptions{})) }()

	for i, recipe := range recipes {
		text, _, _ := strings.Cut(recipe, "```")
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "subscriber"}}
		l.must(yaml.UnmarshalStrict([]byte(text), &pod.Spec))
		_, err = pods.Create(ctx, pod, metav1.CreateOptions{})
		l.must(err)
		l.must(pods.Bind(ctx, &corev1.Binding{ObjectMeta: pod.ObjectMeta, Target: corev1.ObjectReference{Kind: "Node", Name: node.Name}}, metav1.CreateOptions{}))
		pod, err = pods.Get(ctx, pod.Name, metav1.GetOptions{})
		l.must(err)
		l.must(pods.Delete(ctx, pod.Name, *metav1.NewDeleteOptions(0)))

		env := pod.Spec.Containers[0].Env[0]
		if env.ValueFrom != nil {
			if got, want := env.ValueFrom.FieldRef.FieldPath, "metadata.labels['"+corev1.LabelTopologyZone+"']"; got != want {
				t.Errorf("field of recipe %d: got %s, want %s", i, got, want)
			}
			env.Value = pod.Labels[corev1.LabelTopologyZone]
		} else if !labels.Equals(pod.Spec.NodeSelector, node.Labels) {
			t.Errorf("node selector of recipe %d: got %v, want %v", i, pod.Spec.NodeSelector, node.Labels)
		}
		if env.Name != "FELIX_ZONE" || env.Value != wants[i] {
			t.Errorf("recipe %d on Kubernetes %s: got %s=%q, want FELIX_ZONE=%q", i, server.GitVersion, env.Name, env.Value, wants[i])
		}
	}
}
