//go:build chart

package chart

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/component-helpers/auth/rbac/validation"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/testkit"
)

func TestResourceChangesAreVisibleWithoutHooks(t *testing.T) {
	seen := map[string]bool{}
	for _, counts := range [][2]int{{3, 1}, {4, 1}, {3, 2}} {
		values := fmt.Sprintf(`{brokers: {a: {spec: {replicas: %d}}}, streams: {s: {spec: {brokerRef: {name: a}, shards: %d}}}}`, counts[0], counts[1])
		seen[must(t, values, "template", "felix", chartDir, "--no-hooks")] = true
	}
	if len(seen) != 3 {
		t.Errorf("3 sets of values have %d different outputs", len(seen))
	}
}

func TestHookWaitsOnlyIfEnabled(t *testing.T) {
	for wait, want := range map[string]string{
		"{}":                                  "[] 240 [create patch get]",
		"null":                                "[] 240 [create patch get]",
		"{enabled: true}":                     "[--wait=1800s] 2040 [create patch get]",
		"{enabled: true, timeoutSeconds: 60}": "[--wait=60s] 300 [create patch get]",
	} {
		r := render(t, `{brokers: {main: {}}, wait: `+wait+`}`)
		job := get[*batchv1.Job](t, r, "Job fx/felix-objects").Spec
		args, verbs := job.Template.Spec.Containers[0].Args, get[*rbacv1.Role](t, r, "Role fx/felix-objects").Rules[0].Verbs
		if got := fmt.Sprint(args[2:len(args)-1], *job.ActiveDeadlineSeconds, verbs); got != want {
			t.Errorf("wait: %s: the hook's flags, deadline and verbs are %s, want %s", wait, got, want)
		}
	}
}

// renderConnected is like render, for a Helm command that can read the cluster.
func renderConnected(t *testing.T, values string) rendered {
	t.Helper()
	r := rendered{}
	decode(t, r, objects(t, must(t, values, "template", "felix", chartDir, "--namespace", "fx", "--dry-run=server", "--take-ownership", "--set", "crds.install=false")))
	return r
}

func TestRollbackRestoresStreamsWithoutWaiting(t *testing.T) {
	r := renderConnected(t, read(t, root+"/config/deploy/values.yaml"))
	for name, want := range map[string]string{
		"felix-rollback": "post-rollback 0 felix-objects [--wait=1800s] [FELIX_APPLY_SUMMARY=true FELIX_APPLY_UNORDERED=true]",
		"felix-objects":  "post-install,post-upgrade 0 felix-objects [--wait=1800s] [FELIX_APPLY_SUMMARY=true]",
	} {
		job := get[*batchv1.Job](t, r, "Job fx/"+name)
		pod := job.Spec.Template.Spec
		var env []string
		for _, e := range pod.Containers[0].Env {
			env = append(env, e.Name+"="+e.Value)
		}
		args := pod.Containers[0].Args
		got := fmt.Sprintf("%s %s %s %s %s", job.Annotations["helm.sh/hook"], job.Annotations["helm.sh/hook-weight"], pod.ServiceAccountName, args[2:len(args)-1], env)
		if got != want {
			t.Errorf("Job %s: its events, weight, account, flags and environment are %q, want %q", name, got, want)
		}
	}
}

func TestEveryReleaseWithObjectsHasARollbackJob(t *testing.T) {
	for _, values := range []string{`brokers: {felix: {spec: {replicas: 3}}}`, `streams: {orders: {spec: {brokerRef: {name: felix}}}}`} {
		get[*batchv1.Job](t, renderConnected(t, values), "Job fx/felix-rollback")
	}
}

func TestSubchart(t *testing.T) {
	dir := t.TempDir()
	testkit.Must(t, os.CopyFS(filepath.Join(dir, "charts", "felix"), os.DirFS(chartDir)))
	const parent = `{apiVersion: v2, name: parent, version: 1.0.0, dependencies: [{name: felix, version: ">=0.0.0-0", condition: felix.enabled}]}`
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "Chart.yaml"), []byte(parent), 0o600))
	for _, enabled := range []bool{true, false} {
		out := must(t, fmt.Sprintf(`{felix: {enabled: %t}}`, enabled), "template", "parent", dir)
		if strings.Contains(out, "kind: Deployment") != enabled {
			t.Errorf("enabled is %t, but the output has %d bytes", enabled, len(out))
		}
	}
}

func TestPlatformSettingsReachEveryPod(t *testing.T) {
	for setting, user := range map[string]*int64{
		"assignedUID: true":                           nil,
		"podSecurityContext: {runAsUser: 1000680000}": new(int64(1000680000)),
	} {
		r := render(t, `{`+setting+`, imagePullSecrets: [{name: pull}], operator: {nodeSelector: {a: b}, tolerations: [{key: c}]},
			brokers: {main: {}}, test: {broker: felix-test}}`)
		for name, pod := range map[string]corev1.PodSpec{
			"operator":    get[*appsv1.Deployment](t, r, "Deployment fx/felix-operator").Spec.Template.Spec,
			"hook":        get[*batchv1.Job](t, r, "Job fx/felix-objects").Spec.Template.Spec,
			"test":        get[*batchv1.Job](t, r, "Job fx/felix-test").Spec.Template.Spec,
			"test broker": desired.PodSpec(get[*v1alpha1.FelixBroker](t, r, "FelixBroker fx/felix-test")),
		} {
			if !cmp.Equal(pod.SecurityContext.RunAsUser, user) || len(pod.ImagePullSecrets) != 1 || len(pod.Tolerations) != 1 || pod.NodeSelector["a"] != "b" {
				t.Errorf("%s: %s: %v", setting, name, &pod)
			}
		}
		if got := get[*v1alpha1.FelixBroker](t, r, "FelixBroker fx/main").Spec.AssignedUID; got != (user == nil) {
			t.Errorf("%s: spec.assignedUID is %t", setting, got)
		}
	}
}

// The API server's escalation check uses the same Covers function.
func TestNamespaceAdminCanGrantSampleRoles(t *testing.T) {
	var held []rbacv1.PolicyRule
	for _, object := range render(t, "") {
		if role, ok := object.(*rbacv1.ClusterRole); ok && role.Labels["rbac.authorization.k8s.io/aggregate-to-admin"] == "true" {
			held = append(held, role.Rules...)
		}
	}
	for file, role := range map[string]string{"access.yaml": "orders", "access-relays.yaml": "edge-relays"} {
		r := rendered{}
		decode(t, r, objects(t, read(t, root+"/config/samples/"+file)))
		if ok, missing := validation.Covers(held, get[*rbacv1.Role](t, r, "Role /"+role).Rules); !ok {
			t.Errorf("%s: the admin role lacks %v", file, missing)
		}
	}
}
