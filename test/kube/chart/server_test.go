//go:build chart

package chart

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apiextensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// connect returns a client with strict field validation.
func connect(t *testing.T) client.Client {
	t.Helper()
	c, err := client.New(testEnv.config, client.Options{Scheme: scheme(t)})
	if err != nil {
		t.Fatal(err)
	}
	return client.WithFieldValidation(c, metav1.FieldValidationStrict)
}

// namespace creates a namespace that enforces the strictest Pod Security level.
func namespace(t *testing.T, c client.Client, name string) {
	t.Helper()
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"pod-security.kubernetes.io/enforce": "restricted"}}}
	if err := c.Create(t.Context(), ns); err != nil && !apierrors.IsAlreadyExists(err) {
		t.Fatal(err)
	}
}

// getCRD reads a Felix CRD from the API server.
func getCRD(t *testing.T, c client.Client, plural string) *apiextensions.CustomResourceDefinition {
	t.Helper()
	var crd apiextensions.CustomResourceDefinition
	if err := c.Get(t.Context(), client.ObjectKey{Name: plural + ".felix.dev"}, &crd); err != nil {
		t.Fatal(err)
	}
	return &crd
}

// removeCRDs restores the API server's initial state.
func removeCRDs(t *testing.T, c client.Client) {
	t.Helper()
	for _, plural := range []string{"felixbrokers", "felixstreams", "felixcaches"} {
		crd := &apiextensions.CustomResourceDefinition{ObjectMeta: metav1.ObjectMeta{Name: plural + ".felix.dev"}}
		if err := client.IgnoreNotFound(c.Delete(t.Context(), crd)); err != nil {
			t.Error(err)
		}
		changedAt := time.Now()
		testkit.Retry(t, plural+" are gone", 200*time.Millisecond, func(ctx context.Context) error {
			if err := c.Get(ctx, client.ObjectKeyFromObject(crd), crd); err != nil {
				return client.IgnoreNotFound(err)
			}
			present := fmt.Errorf("it has the finalizers %v and the conditions %+v", crd.Finalizers, crd.Status.Conditions)
			if time.Since(changedAt) < 20*time.Second {
				return present
			}
			// After a conflict, the API server's finalizer waits for a change other than its own condition, or for a resync.
			before := crd.DeepCopy()
			changedAt = time.Now()
			metav1.SetMetaDataAnnotation(&crd.ObjectMeta, "felix.dev/test-requeued-at", changedAt.String())
			return errors.Join(present, c.Patch(ctx, crd, client.MergeFrom(before)))
		})
	}
}

// The API server accepts every object of the chart under strict validation, and every pod under the "restricted"
// policy.
func TestServerAcceptsAllObjects(t *testing.T) {
	c := connect(t)
	for _, name := range []string{"fx", "shop"} {
		namespace(t, c, name)
	}
	text := must(t, read(t, "testdata/everything.yaml"), "template", "felix", chartDir, "--namespace", "fx")
	all := objects(t, text)
	for i := range all {
		if all[i].GetKind() == "ConfigMap" {
			inner, _, err := unstructured.NestedString(all[i].Object, "data", "objects.yaml")
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, objects(t, inner)...)
		}
	}
	for i := range all { // CRDs first, because the other objects need them
		if all[i].GetKind() == "CustomResourceDefinition" {
			if err := c.Apply(t.Context(), client.ApplyConfigurationFromUnstructured(all[i].DeepCopy()), client.FieldOwner("test")); err != nil {
				t.Fatal(err)
			}
		}
	}
	defer removeCRDs(t, c)
	pods := 0
	for i := range all {
		u := &all[i]
		name := u.GetKind() + " " + u.GetNamespace() + "/" + u.GetName()
		// A new CRD is not served immediately.
		testkit.Retry(t, name+" is accepted", 200*time.Millisecond, func(ctx context.Context) error {
			return c.Apply(ctx, client.ApplyConfigurationFromUnstructured(u.DeepCopy()), client.FieldOwner("test"), client.DryRunAll, client.ForceOwnership)
		})
		if template := podTemplate(t, u); template != nil {
			pods++
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "pod", Namespace: u.GetNamespace(), Labels: template.Labels}, Spec: template.Spec}
			if err := c.Create(t.Context(), pod, client.DryRunAll); err != nil {
				t.Errorf("a pod of %s: %v", name, err)
			}
		}
	}
	if pods != 3 { // runPod checks the pods that only a connected Helm renders
		t.Errorf("%d kinds of pod, want 3", pods)
	}
}

// podTemplate returns the pod template of a Deployment or Job, or nil for other kinds.
func podTemplate(t *testing.T, u *unstructured.Unstructured) *corev1.PodTemplateSpec {
	t.Helper()
	r := rendered{}
	name := renderedName(u)
	switch u.GetKind() {
	case "Deployment":
		decode(t, r, []unstructured.Unstructured{*u})
		return &get[*appsv1.Deployment](t, r, name).Spec.Template
	case "Job":
		decode(t, r, []unstructured.Unstructured{*u})
		return &get[*batchv1.Job](t, r, name).Spec.Template
	}
	return nil
}

// previous returns a copy of the chart that simulates an earlier version, whose FelixBroker lacks a field.
func previous(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "felix")
	if err := os.CopyFS(dir, os.DirFS(chartDir)); err != nil {
		t.Fatal(err)
	}
	change := func(name string, old, replacement string) {
		path := filepath.Join(dir, name)
		text := read(t, path)
		changed := strings.Replace(text, old, replacement, 1)
		if changed == text {
			t.Fatalf("%s has no %q", name, old)
		}
		if err := os.WriteFile(path, []byte(changed), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	change("Chart.yaml", "version: ", "version: 0.0.1 # ")
	const crd = "files/crds/felix.dev_felixbrokers.yaml"
	change(crd, regexp.MustCompile(`\n {14}`+newField+`:(\n {16}.*)+`).FindString(read(t, filepath.Join(dir, crd))), "")
	return dir
}

const newField = "rackTopologyKey"

func hasNewField(crd *apiextensions.CustomResourceDefinition) bool {
	_, ok := crd.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties["spec"].Properties[newField]
	return ok
}

// An upgrade serves the new schema and preserves existing objects. Uninstalling leaves the CRDs, the objects and the
// brokers' permissions, and the next installation adopts them.
func TestUpgradeAndUninstall(t *testing.T) {
	c := connect(t)
	namespace(t, c, "upgrade")
	release := []string{"felix", "--namespace", "upgrade"}
	must(t, "", append([]string{"install", release[0], previous(t), "--take-ownership"}, release[1:]...)...)
	defer removeCRDs(t, c)
	if hasNewField(getCRD(t, c, "felixbrokers")) {
		t.Fatal("the earlier chart has the new field: the test tests nothing")
	}

	values := `{brokers: {felix: {spec: {replicas: 1, voters: 1, quorum: {replicationFactor: 1}}}}, streams: {orders: {spec: {brokerRef: {name: felix}, durability: Memory}}}}`
	apply := func(extra string) error {
		// Do the work of the hook Job, because there are no nodes to run it.
		r := rendered{}
		decode(t, r, objects(t, must(t, values+extra, "template", "felix", chartDir, "--namespace", "upgrade")))
		file := filepath.Join(t.TempDir(), "objects.yaml")
		if err := os.WriteFile(file, []byte(get[*corev1.ConfigMap](t, r, "ConfigMap upgrade/felix-resources").Data["objects.yaml"]), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := program(t.Context(), "", os.Getenv("FELIX_OPERATOR"), "apply", "--timeout=1m", file)
		return err
	}
	if err := apply(""); err != nil {
		t.Fatal(err)
	}
	var broker v1alpha1.FelixBroker
	key := client.ObjectKey{Namespace: "upgrade", Name: "felix"}
	if err := c.Get(t.Context(), key, &broker); err != nil {
		t.Fatal(err)
	}
	uid := broker.UID

	withCRDHook(t, c, "upgrade", "upgrade", chartDir)
	must(t, values, append([]string{"upgrade", release[0], chartDir, "--no-hooks"}, release[1:]...)...)
	if !hasNewField(getCRD(t, c, "felixbrokers")) {
		t.Error("the upgrade does not serve the new schema")
	}
	values = strings.Replace(values, "replicas: 1", newField+": example.com/rack, replicas: 1", 1)
	if err := apply(""); err != nil {
		t.Errorf("the new field is not taken: %v", err)
	}
	if err := c.Get(t.Context(), key, &broker); err != nil || broker.UID != uid || broker.Spec.RackTopologyKey != "example.com/rack" {
		t.Errorf("after the upgrade: %v, uid %s (was %s), %s=%q", err, broker.UID, uid, newField, broker.Spec.RackTopologyKey)
	}

	must(t, "", append([]string{"uninstall", "--no-hooks", release[0]}, release[1:]...)...)
	if !hasNewField(getCRD(t, c, "felixbrokers")) {
		t.Error("uninstalling took the schema back")
	}
	getCRD(t, c, "felixstreams")
	if err := c.Get(t.Context(), key, &broker); err != nil || broker.UID != uid || broker.DeletionTimestamp != nil {
		t.Errorf("after uninstalling: %v, uid %s (was %s)", err, broker.UID, uid)
	}
	if err := c.Get(t.Context(), client.ObjectKey{Namespace: "upgrade", Name: "orders"}, &v1alpha1.FelixStream{}); err != nil {
		t.Error("the stream:", err)
	}
	role := &unstructured.Unstructured{}
	role.SetAPIVersion("rbac.authorization.k8s.io/v1")
	role.SetKind("ClusterRole")
	if err := c.Get(t.Context(), client.ObjectKey{Name: "felix-broker"}, role); err != nil {
		t.Error("what running brokers need:", err)
	}
	err := c.Get(t.Context(), client.ObjectKey{Namespace: "upgrade", Name: "felix-operator"}, &appsv1.Deployment{})
	if !apierrors.IsNotFound(err) {
		t.Error("the operator is there:", err)
	}

	must(t, values, append([]string{"install", release[0], chartDir, "--no-hooks"}, release[1:]...)...)
	if err := c.Get(t.Context(), key, &broker); err != nil || broker.UID != uid {
		t.Errorf("after installing again: %v, uid %s (was %s)", err, broker.UID, uid)
	}
	must(t, "", append([]string{"uninstall", "--no-hooks", release[0]}, release[1:]...)...)
}

// Unknown fields and fields owned by another manager are reported instead of overwritten.
func TestApplyRefuses(t *testing.T) {
	c := connect(t)
	namespace(t, c, "refuse")
	// With --take-ownership, the release adopts the objects of any earlier release.
	must(t, "", "install", "refuse", chartDir, "--namespace", "refuse", "--take-ownership")
	defer removeCRDs(t, c)
	defer must(t, "", "uninstall", "refuse", "--no-hooks", "--namespace", "refuse")
	const object = `{apiVersion: felix.dev/v1alpha1, kind: FelixBroker, metadata: {name: felix, namespace: refuse}, spec: {image: a, %s}}`
	rollback := false
	apply := func(fields string) error {
		file := filepath.Join(t.TempDir(), "objects.yaml")
		if err := os.WriteFile(file, []byte(strings.Replace(object, "%s", fields, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := program(t.Context(), "", "env", fmt.Sprint("FELIX_APPLY_UNORDERED=", rollback), os.Getenv("FELIX_OPERATOR"), "apply", "--timeout=1m", file)
		return err
	}
	if err := apply("replicas: 3, repairAfter: 5m"); err != nil {
		t.Fatal(err)
	}
	broker := &v1alpha1.FelixBroker{ObjectMeta: metav1.ObjectMeta{Name: "felix", Namespace: "refuse"}}
	testkit.Must(t, c.Patch(t.Context(), broker, mergePatch(`{"spec":{"replicas":5,"repairAfter":"6m"}}`), client.FieldOwner("editor")))
	err := apply("replicas: 4, repairAfter: 5m")
	if got := fmt.Sprint(err); !strings.Contains(got, `spec.repairAfter (conflict with "editor"`) || strings.Contains(got, "replicas") {
		t.Errorf("an upgrade after an edit: got %v, want an error that names only spec.repairAfter and its manager", err)
	}
	// Once the values have had the edited value, they can change it again.
	testkit.Must(t, apply("replicas: 3, repairAfter: 6m"))
	testkit.Must(t, apply("replicas: 3, repairAfter: 7m, "+internalAutoscaler))

	// A rollback cannot remove a section in which a field was edited.
	testkit.Must(t, c.Patch(t.Context(), broker, mergePatch(`{"spec":{"autoscaling":{"maxReplicas":20}}}`), client.FieldOwner("editor")))
	rollback = true
	testkit.Must(t, apply("replicas: 3, repairAfter: 6m"))
	rollback = false
	testkit.Must(t, c.Get(t.Context(), client.ObjectKeyFromObject(broker), broker))
	if got, want := fmt.Sprint(broker.Replicas(), broker.Spec.RepairAfter.Duration, broker.Spec.Autoscaling.MaxReplicas), "5 6m0s 20"; got != want {
		t.Errorf("replicas, repairAfter and maxReplicas after a rollback: got %s, want %s", got, want)
	}
	if err := apply("replcas: 3"); err == nil || !strings.Contains(err.Error(), "replcas") {
		t.Errorf("a field that nobody knows: %v", err)
	}

	// Counts that cannot be decreased do not block the rest of a rollback.
	testkit.Must(t, c.Delete(t.Context(), broker))
	testkit.Must(t, apply("replicas: 5, voters: 5, quorum: {groups: 16}, "+newField+": example.com/rack"))
	for _, rollback = range []bool{true, false, false} { // the rollback, and the next two upgrades
		testkit.Must(t, apply("replicas: 3"))
	}
	testkit.Must(t, c.Get(t.Context(), client.ObjectKeyFromObject(broker), broker))
	if groups, key := broker.InitialGroups(), broker.Spec.RackTopologyKey; groups != 16 || key == "example.com/rack" {
		t.Errorf("after the rollback: got %d groups and the topology key %q, want 16 and the default", groups, key)
	}
}

func TestNumericImageTag(t *testing.T) {
	c := connect(t)
	namespace(t, c, "numeric")
	defer must(t, "", "uninstall", "felix", "--namespace", "numeric", "--ignore-not-found")
	for _, flag := range []string{"--set=image.tag=20270102,crds.install=false,rbac.create=false,rbac.brokerRole=false,rbac.userRoles=false", "--reuse-values"} {
		must(t, "", "upgrade", "--install", "felix", chartDir, "--namespace", "numeric", flag)
		var operator appsv1.Deployment
		testkit.Must(t, c.Get(t.Context(), client.ObjectKey{Namespace: "numeric", Name: "felix-operator"}, &operator))
		if got, want := operator.Spec.Template.Spec.Containers[0].Image, "felix:20270102"; got != want {
			t.Errorf("helm upgrade %s: got the image %s, want %s", flag, got, want)
		}
	}
}
