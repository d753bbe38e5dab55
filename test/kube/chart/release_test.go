//go:build chart

package chart

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// testRelease is the Helm release felix with the FelixBroker felix. It acts as the node that runs the hook Jobs.
type testRelease struct {
	t         *testing.T
	c         client.Client
	namespace string
	chart     string
	atomic    string            // the flag that rolls back a failed upgrade, which Helm 4 renamed
	operators map[string]string // binaries by image, if not the current one
	crash     bool              // fails the next upgrade after it has been applied, as crashing brokers do
	log       string            // output of the last command's Jobs
}

func newRelease(t *testing.T, name string) *testRelease {
	t.Helper()
	r := &testRelease{t: t, c: connect(t), namespace: name, chart: withoutOperator(t, chartDir), atomic: "--rollback-on-failure"}
	if strings.HasPrefix(must(t, "", "version", "--short"), "v3.") {
		r.atomic = "--atomic"
	}
	namespace(t, r.c, name)
	return r
}

// withoutOperator returns a copy of a chart that lacks the operator's Deployment. Without nodes, Helm would wait for it
// indefinitely.
func withoutOperator(t *testing.T, chart string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "felix")
	testkit.Must(t, os.CopyFS(dir, os.DirFS(chart)))
	testkit.Must(t, os.Remove(filepath.Join(dir, "templates", "deployment.yaml")))
	return dir
}

// remove restores the API server's initial state.
func (r *testRelease) remove() {
	must(r.t, "", "uninstall", "felix", "--no-hooks", "--ignore-not-found", "--namespace", r.namespace)
	removeCRDs(r.t, r.c)
}

// values returns values with a FelixBroker's spec.
func (r *testRelease) values(spec string) string {
	return fmt.Sprintf("{rbac: {create: false, brokerRole: false, userRoles: false}, metrics: {service: false}, brokers: {felix: {spec: {%s}}}}", spec)
}

// helm runs a helm command for the release, and the Jobs that it creates.
func (r *testRelease) helm(values, command string, args ...string) error {
	r.t.Helper()
	r.log = ""
	done := make(chan error, 1)
	go func() {
		_, err := helm(r.t, values, slices.Concat([]string{command, "felix", "--namespace", r.namespace}, args)...)
		done <- err
	}()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(50 * time.Millisecond):
			r.runJobs()
		}
	}
}

// runJobs runs the Jobs that have not started yet.
func (r *testRelease) runJobs() {
	r.t.Helper()
	var jobs batchv1.JobList
	testkit.Must(r.t, r.c.List(r.t.Context(), &jobs, client.InNamespace(r.namespace)))
	for i := range jobs.Items {
		job := &jobs.Items[i]
		if job.DeletionTimestamp != nil || job.Status.StartTime != nil || job.Annotations["helm.sh/hook"] == "test" {
			continue
		}
		operator := os.Getenv("FELIX_OPERATOR")
		if other, ok := r.operators[job.Spec.Template.Spec.Containers[0].Image]; ok {
			operator = other
		}
		out, err := runPod(r.t, r.c, job, operator)
		r.log += out
		if err != nil {
			r.log += err.Error()
		}
		crashed := r.crash && job.Name == "felix-objects"
		r.crash = r.crash && !crashed
		finishJob(r.t, r.c, job, err == nil && !crashed)
	}
}

// upgrade installs or upgrades the release, and rolls back a failure.
func (r *testRelease) upgrade(spec string, flags ...string) error {
	r.t.Helper()
	return r.helm(r.values(spec), "upgrade", append(flags, r.chart, "--install", "--take-ownership", r.atomic)...)
}

func (r *testRelease) status() string {
	r.t.Helper()
	var history []struct{ Status string }
	testkit.Must(r.t, json.Unmarshal([]byte(must(r.t, "", "history", "felix", "--namespace", r.namespace, "--max", "1", "--output", "json")), &history))
	return history[0].Status
}

func (r *testRelease) broker() *v1alpha1.FelixBroker {
	r.t.Helper()
	var b v1alpha1.FelixBroker
	testkit.Must(r.t, r.c.Get(r.t.Context(), client.ObjectKey{Namespace: r.namespace, Name: "felix"}, &b))
	return &b
}

func mergePatch(format string, args ...any) client.Patch {
	return client.RawPatch(types.MergePatchType, fmt.Appendf(nil, format, args...))
}

// edit changes the spec as kubectl patch does.
func (r *testRelease) edit(spec string) {
	r.t.Helper()
	testkit.Must(r.t, r.c.Patch(r.t.Context(), r.broker(), mergePatch(`{"spec":{%s}}`, spec), client.FieldOwner("kubectl-patch")))
}

// kubectlScale patches the scale subresource.
func (r *testRelease) kubectlScale(count int32) {
	r.t.Helper()
	testkit.Must(r.t, r.c.SubResource("scale").Patch(r.t.Context(), r.broker(), mergePatch(`{"spec":{"replicas":%d}}`, count),
		client.WithSubResourceBody(&autoscalingv1.Scale{}), client.FieldOwner("kubectl")))
}

// hpaScale updates the scale subresource.
func (r *testRelease) hpaScale(count int32) {
	r.t.Helper()
	b := r.broker()
	scale := &autoscalingv1.Scale{ObjectMeta: metav1.ObjectMeta{Namespace: b.Namespace, Name: b.Name}, Spec: autoscalingv1.ScaleSpec{Replicas: count}}
	testkit.Must(r.t, r.c.SubResource("scale").Update(r.t.Context(), b, client.WithSubResourceBody(scale), client.FieldOwner("kube-controller-manager")))
}

// autoscale records a decision of the internal autoscaler.
func (r *testRelease) autoscale(count int32) {
	r.t.Helper()
	testkit.Retry(r.t, "the status is written", 100*time.Millisecond, func(ctx context.Context) error {
		return r.c.Status().Patch(ctx, r.broker(), mergePatch(`{"status":{"targetReplicas":%d}}`, count), client.FieldOwner("felix-operator"))
	})
}

// expect checks the outcome of a Helm command. The release must be deployed, and the Jobs must have printed a text.
func (r *testRelease) expect(step string, err error, wantFailure bool, replicas int32, printed string) {
	r.t.Helper()
	status, got := r.status(), r.broker().Replicas()
	if (err != nil) != wantFailure || status != "deployed" || got != replicas || !strings.Contains(r.log, printed) {
		r.t.Fatalf("%s: the release is %s with %d replicas, want deployed with %d, a failure: %t, and the output %q\nHelm: %v\nJobs:\n%s",
			step, status, got, replicas, wantFailure, printed, err, r.log)
	}
}
