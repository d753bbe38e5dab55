//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	felixv1 "felix.dev/felix/api/v1alpha1"
)

const (
	chartNamespace = "felix-e2e-chart"
	chartFolder    = "../../../charts/felix"
	// chartRelease yields different names from config/default. The two share only the CRDs and the brokers' role.
	chartRelease = "chart"
	// The description of spec.image starts with oldText in the earlier chart and with newText in the current one.
	oldText = "Earlier description of the image."
	newText = "Container image of the brokers."
)

// helm runs helm for this test's release.
func helm(t *testing.T, command string, args ...string) string {
	t.Helper()
	out, err := tryHelm(t, command, args...)
	if err != nil {
		kube.saveDiagnostics(title(t))
		t.Fatalf("helm %s: %v\n%s", command, err, out)
	}
	return out
}

// tryHelm is like helm, for a command that may fail.
func tryHelm(t *testing.T, command string, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(suiteCtx, 6*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, env.helm, append([]string{command, "--namespace", chartNamespace, chartRelease}, args...)...)
	home := t.TempDir()
	cmd.Env = []string{"KUBECONFIG=" + os.Getenv("KUBECONFIG"), "PATH=" + os.Getenv("PATH"), "HOME=" + home}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// earlierChart returns a copy of the chart with a different version and a different description in the FelixBroker CRD.
func earlierChart(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "felix")
	if err := os.CopyFS(dir, os.DirFS(chartFolder)); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string][2]string{
		"Chart.yaml":                             {"version: ", "version: 0.0.1 # "},
		"files/crds/felix.dev_felixbrokers.yaml": {newText, oldText},
	} {
		path := filepath.Join(dir, name)
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		changed := strings.Replace(string(text), change[0], change[1], 1)
		if changed == string(text) {
			t.Fatalf("%s has no %q", name, change[0])
		}
		if err := os.WriteFile(path, []byte(changed), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// imageText returns the installed CRD's description of a FelixBroker's image, which identifies the CRD's version.
func imageText(ctx context.Context) (string, error) {
	crd := &unstructured.Unstructured{}
	crd.SetAPIVersion("apiextensions.k8s.io/v1")
	crd.SetKind("CustomResourceDefinition")
	if err := kube.get(ctx, "", "felixbrokers.felix.dev", crd); err != nil {
		return "", err
	}
	versions, _, err := unstructured.NestedSlice(crd.Object, "spec", "versions")
	if err != nil || len(versions) == 0 {
		return "", fmt.Errorf("the kind has no version: %w", err)
	}
	version, ok := versions[0].(map[string]any)
	if !ok {
		return "", errors.New("its version is no object")
	}
	text, _, err := unstructured.NestedString(version, "schema", "openAPIV3Schema", "properties", "spec", "properties", "image", "description")
	return text, err
}

// Installs the chart with brokers in its values, runs `helm test`, upgrades, rolls back and uninstalls. The CRDs are
// upgraded with the chart, which restarts no broker, and the brokers keep serving without the operator.
func TestChart(t *testing.T) {
	long(t)
	mustHave(t, env.helm, "E2E_HELM")
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	if err := kube.clearNamespace(suiteCtx, chartNamespace); err != nil {
		t.Fatal(err)
	}
	if err := kube.createNamespace(suiteCtx, chartNamespace); err != nil {
		t.Fatal(err)
	}
	// Stop the other tests' operator, which would reconcile the same objects.
	scaleOperator(t, 0)
	defer scaleOperator(t, 1)

	repository, tag, _ := strings.Cut(env.image, ":")
	values, err := json.Marshal(map[string]any{
		"image":           map[string]any{"repository": repository, "tag": tag},
		"watchNamespaces": []string{chartNamespace},
		"rbac":            map[string]any{"userRoles": false},
		"brokers": map[string]any{"main": map[string]any{"spec": map[string]any{
			"replicas": 1, "voters": 1, "quorum": map[string]any{"replicationFactor": 1}, "storage": map[string]any{"size": "1Gi"},
			"resources": map[string]any{"requests": map[string]any{"cpu": "50m", "memory": "128Mi"}, "limits": map[string]any{"memory": "768Mi"}},
		}}},
		"streams": map[string]any{"orders": map[string]any{"spec": map[string]any{
			"brokerRef": map[string]any{"name": "main"}, "durability": "Durable", "shards": 2, "retention": map[string]any{"maxAge": "720h"},
		}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "values.yaml")
	if err := os.WriteFile(file, values, 0o600); err != nil {
		t.Fatal(err)
	}
	b := &broker{namespace: chartNamespace, name: "main", stream: "orders"}

	// The release adopts the CRDs installed from config/.
	began := time.Now()
	helm(t, "install", earlierChart(t), "--values", file, "--take-ownership", "--force-conflicts", "--wait", "--timeout", "4m")
	if text, err := imageText(suiteCtx); err != nil || !strings.HasPrefix(text, oldText) {
		t.Errorf("after installing the earlier chart the kind says %q, %v", text, err)
	}
	eventually(t, 3*time.Minute, "brokers and streams from values are ready", b.ready)
	measured("helm install to a ready stream", time.Since(began))
	pods := b.podIDs(t)
	uid := chartUID(t, b)
	began = time.Now()
	sawRecords(t, helm(t, "test", "--timeout", "5m"))
	measured("helm test", time.Since(began))

	helm(t, "upgrade", chartFolder, "--values", file, "--set", "wait.enabled=true", "--force-conflicts", "--wait", "--timeout", "4m")
	if text, err := imageText(suiteCtx); err != nil || !strings.HasPrefix(text, newText) {
		t.Errorf("after the upgrade the kind says %q, %v", text, err)
	}
	eventually(t, time.Minute, "brokers and streams are ready after the upgrade", b.ready)
	if got := chartUID(t, b); got != uid {
		t.Errorf("the upgrade made another FelixBroker: %s, was %s", got, uid)
	}
	sawRecords(t, helm(t, "test", "--timeout", "5m"))
	b.requireNoRestarts(t, pods)

	b.rollBackUpgrades(t, 1)
	pods = b.podIDs(t)

	helm(t, "uninstall", "--wait", "--timeout", "2m")
	err = kube.get(suiteCtx, chartNamespace, chartRelease+"-felix-operator", &appsv1.Deployment{})
	if !apierrors.IsNotFound(err) {
		t.Errorf("the operator is there after uninstalling: %v", err)
	}
	if text, err := imageText(suiteCtx); err != nil || !strings.HasPrefix(text, newText) {
		t.Errorf("after uninstalling the kind says %q, %v", text, err)
	}
	if got := chartUID(t, b); got != uid {
		t.Errorf("uninstalling left another FelixBroker: %s, was %s", got, uid)
	}
	if err := b.streamReady(suiteCtx, "orders"); err != nil {
		t.Error(err)
	}
	if n := b.replaced(t, pods); n != 0 {
		t.Errorf("%d brokers were restarted by uninstalling the operator", n)
	}
	var pod corev1.Pod
	if err := kube.get(suiteCtx, chartNamespace, "main-0", &pod); err != nil || pod.Status.Phase != corev1.PodRunning {
		t.Errorf("the broker's pod: %s, %v", pod.Status.Phase, err)
	}
	// The remaining brokers can still authenticate clients.
	role := &metav1.PartialObjectMetadata{TypeMeta: metav1.TypeMeta{APIVersion: "rbac.authorization.k8s.io/v1", Kind: "ClusterRole"}}
	if err := kube.get(suiteCtx, "", "felix-broker", role); err != nil {
		t.Error(err)
	}
	if err := kube.Delete(suiteCtx, &felixv1.FelixStream{ObjectMeta: metav1.ObjectMeta{Namespace: chartNamespace, Name: "orders"}}); err != nil {
		t.Error(err)
	}
}

func chartUID(t *testing.T, b *broker) types.UID {
	t.Helper()
	fb, err := b.get(suiteCtx)
	if err != nil {
		t.Fatal(err)
	}
	return fb.UID
}

// sawRecords verifies that the helm test pod received the records that it published.
func sawRecords(t *testing.T, out string) {
	t.Helper()
	for _, record := range []string{"hello 1", "hello 2", "hello 3"} {
		if !strings.Contains(out, record) {
			t.Errorf("helm test has not read %q:\n%s", record, out)
		}
	}
}
