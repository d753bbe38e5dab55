//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	felixv1 "felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// kubeCluster is the Kubernetes cluster under test.
type kubeCluster struct {
	client.WithWatch
	kube kubernetes.Interface
	// namespaces lists those that the tests created, for cleanup.
	namespaces []string
	mu         sync.Mutex // guards namespaces while tests run in parallel
}

func (w *kubeCluster) deleteAtEnd(namespace string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.namespaces = append(w.namespaces, namespace)
}

// owner is the tests' field manager.
const owner = client.FieldOwner("felix-e2e")

func connect(kubeconfig string) (*kubeCluster, error) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, err
	}
	config.QPS, config.Burst = 100, 200
	scheme := clientgoscheme.Scheme
	if err := felixv1.AddToScheme(scheme); err != nil {
		return nil, err
	}
	c, err := client.NewWithWatch(config, client.Options{Scheme: scheme})
	if err != nil {
		return nil, err
	}
	kube, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	_, err = kube.Discovery().ServerVersion()
	return &kubeCluster{WithWatch: c, kube: kube}, err
}

// eventually retries check until it succeeds, and fails with its last error after the timeout.
func eventually(t *testing.T, within time.Duration, what string, check func(ctx context.Context) error) time.Duration {
	t.Helper()
	took, err := until(within, check)
	if err != nil {
		kube.saveDiagnostics(title(t))
		t.Fatalf("%s: not within %s: %v", what, within, err)
	}
	return took
}

func until(within time.Duration, check func(ctx context.Context) error) (time.Duration, error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(suiteCtx, within)
	defer cancel()
	err := testkit.Poll(ctx, 200*time.Millisecond, check)
	return time.Since(began), err
}

// always repeats check for the given duration and fails at its first error.
func always(t *testing.T, span time.Duration, what string, check func(ctx context.Context) error) {
	t.Helper()
	end := time.NewTimer(span)
	defer end.Stop()
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for {
		if err := check(suiteCtx); err != nil {
			kube.saveDiagnostics(title(t))
			t.Fatalf("%s: %v", what, err)
		}
		select {
		case <-tick.C:
		case <-end.C:
			return
		case <-suiteCtx.Done():
			t.Fatal("the tests were told to end")
		}
	}
}

func (w *kubeCluster) createNamespace(ctx context.Context, name string) error {
	ns := &corev1.Namespace{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Namespace"},
		// Every pod must satisfy the strictest Pod Security level.
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"pod-security.kubernetes.io/enforce": "restricted"}},
	}
	w.deleteAtEnd(name)
	return w.apply(ctx, ns)
}

// clearNamespace deletes a namespace left by an earlier run.
func (w *kubeCluster) clearNamespace(ctx context.Context, name string) error {
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}
	if err := w.Delete(ctx, ns); err != nil {
		return client.IgnoreNotFound(err)
	}
	_, err := until(2*time.Minute, func(ctx context.Context) error { return gone(ctx, "", name, &corev1.Namespace{}) })
	return err
}

// apply creates or updates an object with server-side apply.
func (w *kubeCluster) apply(ctx context.Context, object client.Object) error {
	gvk, err := w.GroupVersionKindFor(object)
	if err != nil {
		return err
	}
	data, err := json.Marshal(object)
	if err != nil {
		return err
	}
	var u unstructured.Unstructured
	if err := json.Unmarshal(data, &u.Object); err != nil {
		return err
	}
	u.SetGroupVersionKind(gvk)
	unstructured.RemoveNestedField(u.Object, "status")
	unstructured.RemoveNestedField(u.Object, "metadata", "creationTimestamp")
	if err := w.Apply(ctx, client.ApplyConfigurationFromUnstructured(&u), owner, client.ForceOwnership); err != nil {
		return fmt.Errorf("%s %s/%s: %w", gvk.Kind, u.GetNamespace(), u.GetName(), err)
	}
	return nil
}

// patch applies a merge patch, as `kubectl patch` does.
func (w *kubeCluster) patch(t *testing.T, object client.Object, change string) {
	t.Helper()
	if err := w.Patch(suiteCtx, object, client.RawPatch("application/merge-patch+json", []byte(change)), owner); err != nil {
		t.Fatalf("patching %s: %v", object.GetName(), err)
	}
}

func (w *kubeCluster) get(ctx context.Context, namespace, name string, object client.Object) error {
	return w.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, object)
}

// pods returns a broker's pods by name.
func (w *kubeCluster) pods(ctx context.Context, namespace, instance string) (map[string]corev1.Pod, error) {
	var list corev1.PodList
	err := w.List(ctx, &list, client.InNamespace(namespace),
		client.MatchingLabels{"app.kubernetes.io/instance": instance, "app.kubernetes.io/component": "broker"})
	pods := map[string]corev1.Pod{}
	for _, p := range list.Items {
		pods[p.Name] = p
	}
	return pods, err
}

// mountNodePaths mounts paths of the node, read-only, in the first container of pod.
func mountNodePaths(pod *corev1.Pod, paths ...string) {
	for i, path := range paths {
		name := fmt.Sprintf("node-%d", i)
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{
			HostPath: &corev1.HostPathVolumeSource{Path: path},
		}})
		mounts := &pod.Spec.Containers[0].VolumeMounts
		*mounts = append(*mounts, corev1.VolumeMount{Name: name, MountPath: path, ReadOnly: true})
	}
}

// diagnosticKinds lists the kinds that saveDiagnostics saves.
var diagnosticKinds = []schema.GroupVersionKind{
	{Group: "felix.dev", Version: "v1alpha1", Kind: "FelixBroker"},
	{Group: "felix.dev", Version: "v1alpha1", Kind: "FelixStream"},
	{Version: "v1", Kind: "Pod"},
	{Version: "v1", Kind: "Event"},
	{Version: "v1", Kind: "PersistentVolumeClaim"},
	{Group: "apps", Version: "v1", Kind: "StatefulSet"},
	{Group: "apps", Version: "v1", Kind: "Deployment"},
	{Version: "v1", Kind: "ConfigMap"},
	{Version: "v1", Kind: "Node"},
}

// saveDiagnostics writes the cluster's state and the logs of the tests' pods to the artifacts directory.
func (w *kubeCluster) saveDiagnostics(name string) {
	if env.artifacts == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(suiteCtx), 30*time.Second)
	defer cancel()
	dir := filepath.Join(env.artifacts, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		fmt.Fprintln(os.Stderr, "nothing is kept of the failure:", err)
		return
	}
	for _, gvk := range diagnosticKinds {
		list := &unstructured.UnstructuredList{}
		list.SetGroupVersionKind(gvk)
		if err := w.List(ctx, list); err != nil {
			continue
		}
		var out bytes.Buffer
		for _, item := range list.Items {
			unstructured.RemoveNestedField(item.Object, "metadata", "managedFields")
			text, _ := yaml.Marshal(item.Object)
			out.WriteString("---\n")
			out.Write(text)
		}
		_ = os.WriteFile(filepath.Join(dir, gvk.Kind+".yaml"), out.Bytes(), 0o644)
	}
	var pods corev1.PodList
	_ = w.List(ctx, &pods)
	for _, p := range pods.Items {
		if p.Namespace == "kube-system" {
			continue
		}
		for _, previous := range []bool{false, true} {
			text, err := w.log(ctx, p.Namespace, p.Name, previous)
			if err != nil {
				continue
			}
			file := p.Namespace + "." + p.Name + ".log"
			if previous {
				file += ".previous"
			}
			_ = os.WriteFile(filepath.Join(dir, file), text, 0o644)
			printNotableLines(file, string(text))
		}
	}
	fmt.Fprintln(os.Stderr, "the objects and logs at the failure are in", dir)
}

var notableLine = regexp.MustCompile(`(?m)^.*("level":"(WARN|ERROR)"|leader).*$`)

// printNotableLines prints a log's last warnings and leader changes, because CI may not retain the artifacts.
func printNotableLines(name, log string) {
	lines := notableLine.FindAllString(log, -1)
	for _, line := range lines[max(0, len(lines)-10):] {
		fmt.Fprintf(os.Stderr, "%s: %.300s\n", name, line)
	}
}

func (w *kubeCluster) log(ctx context.Context, namespace, pod string, previous bool) ([]byte, error) {
	stream, err := w.kube.CoreV1().Pods(namespace).GetLogs(pod, &corev1.PodLogOptions{Previous: previous}).Stream(ctx)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	return io.ReadAll(stream)
}

// deleteTestNamespaces deletes the tests' namespaces and waits until they are gone.
func deleteTestNamespaces(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, name := range kube.namespaces {
		ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}
		if err := client.IgnoreNotFound(kube.Delete(ctx, ns)); err != nil {
			return err
		}
	}
	_, err := until(4*time.Minute, func(ctx context.Context) error {
		var left []string
		for _, name := range kube.namespaces {
			if err := kube.get(ctx, "", name, &corev1.Namespace{}); client.IgnoreNotFound(err) != nil || err == nil {
				left = append(left, name)
			}
		}
		if len(left) > 0 {
			return errors.New("namespaces still there: " + strings.Join(left, ", "))
		}
		return nil
	})
	return err
}
