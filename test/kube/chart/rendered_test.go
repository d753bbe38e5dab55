//go:build chart

package chart

import (
	"fmt"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

const streamValues = `{rbac: {create: false, brokerRole: false, userRoles: false}, image: {tag: %q},
	streams: {orders: {spec: {brokerRef: {name: felix}, retention: {maxAge: %s}}}}}`

// applyRendered does what helm template | kubectl apply --server-side does. It runs no Job.
func (r *testRelease) applyRendered(tag, maxAge string) {
	r.t.Helper()
	all := objects(r.t, must(r.t, fmt.Sprintf(streamValues, tag, maxAge), "template", "felix", chartDir, "--namespace", r.namespace))
	for i := range all {
		if strings.HasPrefix(all[i].GetAPIVersion(), v1alpha1.GroupVersion.Group) { // of helm test, which need the CRDs first
			continue
		}
		if err := r.c.Apply(r.t.Context(), client.ApplyConfigurationFromUnstructured(&all[i]), client.FieldOwner("kubectl")); err != nil {
			r.t.Fatalf("apply image %s and maxAge %s: %v", tag, maxAge, err)
		}
	}
}

// applyJobs returns the Jobs that apply the objects.
func (r *testRelease) applyJobs() []batchv1.Job {
	r.t.Helper()
	var jobs batchv1.JobList
	testkit.Must(r.t, r.c.List(r.t.Context(), &jobs, client.InNamespace(r.namespace), client.MatchingLabels{"app.kubernetes.io/component": "objects"}))
	return jobs.Items
}

func (r *testRelease) wantMaxAge(step string, want time.Duration) {
	r.t.Helper()
	var s v1alpha1.FelixStream
	if err := r.c.Get(r.t.Context(), client.ObjectKey{Namespace: r.namespace, Name: "orders"}, &s); err != nil {
		r.t.Fatalf("%s: %v\n%s", step, err, r.log)
	}
	if got, jobs := s.Spec.Retention.MaxAge.Duration, len(r.applyJobs()); got != want || jobs != 1 {
		r.t.Errorf("%s: got maxAge %s and %d Jobs, want %s and 1\n%s", step, got, jobs, want, r.log)
	}
}

func TestRenderedManifestsConverge(t *testing.T) {
	r := newRelease(t, "rendered")
	defer removeCRDs(t, r.c)
	for _, step := range []struct {
		name, tag string
		maxAge    time.Duration
	}{
		{"install", "a", time.Hour}, {"change a value", "a", 2 * time.Hour}, {"undo the change", "a", time.Hour}, {"change the image", "b", time.Hour},
	} {
		r.applyRendered(step.tag, step.maxAge.String())
		r.runJobs()
		r.wantMaxAge(step.name, step.maxAge)
	}

	r.applyRendered("b", "1m")
	r.applyRendered("b", "1h")
	r.runJobs()
	r.wantMaxAge("undo a change before its Job starts", time.Hour)
	if !strings.Contains(r.log, "superseded") {
		t.Errorf("the outdated Job printed %q, want that it is superseded", r.log)
	}
}

// Helm 4 prints a hook's log as one quoted string.
func TestFailedHookPrintsOneLine(t *testing.T) {
	r := newRelease(t, "failing")
	defer r.remove()
	values := strings.Replace(r.values("replicas: 3"), "{", "{wait: {enabled: true, timeoutSeconds: 2}, streams: {orders: {spec: {brokerRef: {name: felix}}}}, ", 1)
	err := r.helm(values, "install", r.chart, "--take-ownership")
	const want = "FAILED: FelixBroker failing/felix: not reconciled within 2s: waiting for the operator to observe the spec | " +
		"FelixStream failing/orders: not applied, because FelixBroker failing/felix failed\n"
	if err == nil || !strings.HasPrefix(r.log, want) {
		t.Errorf("helm install without an operator: got the error %v and the log %q, want a failure and %q", err, r.log, want)
	}
}
