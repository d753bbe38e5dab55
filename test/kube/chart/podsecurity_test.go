//go:build chart

package chart

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/testkit"
)

// Every pod in the shipped manifests, the manual and the chart's output meets the "restricted" Pod Security Standard. So
// do the pods that the operator and the plugin create for the FelixBrokers there.
func TestShippedPodsMeetRestrictedPodSecurity(t *testing.T) {
	c := connect(t)
	namespace(t, c, "restricted")
	sources := shippedYAML(t)
	for name, values := range map[string]string{
		"defaults": "", "assigned UID": "{assignedUID: true, brokers: {felix: {}}}", "everything": read(t, "testdata/everything.yaml"),
	} {
		sources["chart with "+name] = must(t, values, "template", "felix", chartDir, "--namespace", "fx")
	}

	checked := map[string]bool{} // by pod spec, because many examples result in the same pods
	var origins []string
	for _, source := range slices.Sorted(maps.Keys(sources)) {
		for _, pod := range podsInYAML(t, source, sources[source]) {
			origins = append(origins, source)
			if key := pod.String(); !checked[key] {
				checked[key] = true
				object := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "restricted", Name: "pod"}, Spec: pod}
				if err := c.Create(t.Context(), object, client.DryRunAll); err != nil {
					t.Errorf("create a pod of %s: got %v, want it admitted", source, err)
				}
			}
		}
	}
	for _, prefix := range []string{"chart ", "config/examples/", "config/manager/", "config/samples/", "docs/"} {
		if !slices.ContainsFunc(origins, func(source string) bool { return strings.HasPrefix(source, prefix) }) {
			t.Errorf("search for pods in %q: got none, want at least one", prefix)
		}
	}
}

var (
	// yamlBlock matches a Markdown code block of YAML, and hereDocument a manifest that a shell example passes to kubectl.
	yamlBlock    = regexp.MustCompile("(?ms)^ *```ya?ml[^\n]*\n(.*?)^ *```")
	hereDocument = regexp.MustCompile(`(?ms)kubectl [^\n]*<<-? ?['"]?EOF['"]?\n(.*?)^ *EOF$`)
	separator    = regexp.MustCompile(`(?m)^ *---$`)
)

// shippedYAML returns the YAML files and the YAML in Markdown pages, by file name and line.
func shippedYAML(t *testing.T) map[string]string {
	t.Helper()
	sources := map[string]string{}
	visit := func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "node_modules", name == "charts/felix/templates":
			return fs.SkipDir
		case strings.HasSuffix(name, ".yaml"), strings.HasSuffix(name, ".yml"):
			sources[name] = read(t, root+"/"+name)
		case strings.HasSuffix(name, ".md"):
			page := read(t, root+"/"+name)
			for _, at := range slices.Concat(yamlBlock.FindAllStringSubmatchIndex(page, -1), hereDocument.FindAllStringSubmatchIndex(page, -1)) {
				sources[fmt.Sprintf("%s:%d", name, 1+strings.Count(page[:at[0]], "\n"))] = page[at[2]:at[3]]
			}
		}
		return nil
	}
	for _, top := range []string{"README.md", "SECURITY.md", "charts", "config", "docs", "examples"} {
		testkit.Must(t, fs.WalkDir(os.DirFS(root), top, visit))
	}
	return sources
}

// podsInYAML returns the pods that the documents in text result in.
func podsInYAML(t *testing.T, source, text string) (pods []corev1.PodSpec) {
	t.Helper()
	for _, document := range separator.Split(text, -1) {
		mayHavePods := strings.Contains(document, "containers") || strings.Contains(document, v1alpha1.BrokerKind)
		if !mayHavePods {
			continue
		}
		var value any
		if err := yaml.Unmarshal([]byte(document), &value); err != nil {
			t.Errorf("parse %s: got %v, want valid YAML", source, err)
			continue
		}
		pods = append(pods, podsIn(t, source, value)...)
	}
	return pods
}

// podsIn searches a YAML value for pod specs and FelixBrokers, so that it needs no list of workload kinds.
func podsIn(t *testing.T, source string, value any) (pods []corev1.PodSpec) {
	t.Helper()
	decode := func(fields map[string]any, into any) {
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, into); err != nil {
			t.Fatalf("decode %s: got %v, want a %T", source, err, into)
		}
	}
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			pods = append(pods, podsIn(t, source, item)...)
		}
	case map[string]any:
		if _, isPodSpec := value["containers"].([]any); isPodSpec {
			pods = make([]corev1.PodSpec, 1)
			decode(value, &pods[0])
			return pods
		}
		if value["kind"] == v1alpha1.BrokerKind && value["spec"] != nil {
			var b v1alpha1.FelixBroker
			decode(value, &b)
			return brokerPods(&b)
		}
		for key, field := range value {
			if text, ok := field.(string); ok && key == "objects.yaml" { // the objects that the chart's hook applies
				pods = append(pods, podsInYAML(t, source, text)...)
			}
			pods = append(pods, podsIn(t, source, field)...)
		}
	}
	return pods
}

// brokerPods returns every pod that the operator and the plugin can create for b.
func brokerPods(b *v1alpha1.FelixBroker) []corev1.PodSpec {
	spec := &b.Spec
	spec.Image = cmp.Or(spec.Image, "felix")
	spec.Backup = cmp.Or(spec.Backup, &v1alpha1.Backup{Retention: v1alpha1.BackupRetention{Keep: 1}})
	spec.Restore = cmp.Or(spec.Restore, &v1alpha1.Restore{})
	spec.Mirror = cmp.Or(spec.Mirror, &v1alpha1.Mirror{SourceSecret: "source"})
	b.Default()

	set, _ := desired.StatefulSet(b, desired.Facts{}, "hash")
	broker := set.Spec.Template.Spec
	for _, claim := range set.Spec.VolumeClaimTemplates { // as the StatefulSet controller does
		source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.Name}}
		broker.Volumes = append(broker.Volumes, corev1.Volume{Name: claim.Name, VolumeSource: source})
	}
	return []corev1.PodSpec{
		broker,
		desired.BackupCronJob(b).Spec.JobTemplate.Spec.Template.Spec,
		desired.RestoreJob(b).Spec.Template.Spec,
		desired.MirrorDeployment(b).Spec.Template.Spec,
		decide.ClientPod(b, decide.Client{Verb: "sub", Account: "client", Lifetime: time.Hour}).Spec,
	}
}
