//go:build chart

package chart

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// withCRDHook runs a helm command for the release felix, and acts as the node that runs the Job for the CRDs. It reports
// whether helm created that Job.
func withCRDHook(t *testing.T, c client.Client, namespace, command string, args ...string) (ran bool) {
	t.Helper()
	done := make(chan error, 1)
	go func() {
		_, err := helm(t, "", slices.Concat([]string{command, "felix", "--namespace", namespace}, args)...)
		done <- err
	}()
	for {
		select {
		case err := <-done:
			testkit.Must(t, err)
			return ran
		case <-time.After(100 * time.Millisecond):
		}
		var job batchv1.Job
		err := c.Get(t.Context(), client.ObjectKey{Namespace: namespace, Name: "felix-crds"}, &job)
		testkit.Must(t, client.IgnoreNotFound(err))
		if err == nil && !ran {
			_, err := runPod(t, c, &job, os.Getenv("FELIX_OPERATOR"))
			testkit.Must(t, err)
			finishJob(t, c, &job, true)
			ran = true
		}
	}
}

// runPod runs an operator binary with a Job's arguments, environment, ConfigMap and ServiceAccount, and returns its output.
func runPod(t *testing.T, c client.Client, job *batchv1.Job, operator string) (string, error) {
	t.Helper()
	pod, dir := &job.Spec.Template.Spec, t.TempDir()
	testkit.Must(t, c.Create(t.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: job.Namespace, Name: job.Name}, Spec: *pod.DeepCopy()}, client.DryRunAll))
	var files corev1.ConfigMap
	testkit.Must(t, c.Get(t.Context(), client.ObjectKey{Namespace: job.Namespace, Name: pod.Volumes[0].ConfigMap.Name}, &files))
	for name, text := range files.Data {
		testkit.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	config, err := clientcmd.LoadFromFile(testEnv.kubeconfig)
	testkit.Must(t, err)
	for _, user := range config.AuthInfos {
		user.Impersonate = "system:serviceaccount:" + job.Namespace + ":" + pod.ServiceAccountName
	}
	kubeconfig := filepath.Join(dir, "kubeconfig")
	testkit.Must(t, clientcmd.WriteToFile(*config, kubeconfig))
	args := []string{"KUBECONFIG=" + kubeconfig}
	for _, variable := range pod.Containers[0].Env {
		args = append(args, variable.Name+"="+variable.Value)
	}
	args = append(args, operator)
	for _, arg := range slices.Concat(pod.Containers[0].Command[1:], pod.Containers[0].Args) {
		args = append(args, strings.Replace(arg, pod.Containers[0].VolumeMounts[0].MountPath, dir, 1))
	}
	return program(t.Context(), "", "env", args...)
}

func finishJob(t *testing.T, c client.Client, job *batchv1.Job, succeeded bool) {
	t.Helper()
	now := metav1.Now()
	job.Status = batchv1.JobStatus{StartTime: &now, CompletionTime: &now, Succeeded: 1, Conditions: []batchv1.JobCondition{
		{Type: batchv1.JobSuccessCriteriaMet, Status: corev1.ConditionTrue}, {Type: batchv1.JobComplete, Status: corev1.ConditionTrue},
	}}
	if !succeeded {
		job.Status = batchv1.JobStatus{StartTime: &now, Failed: 1, Conditions: []batchv1.JobCondition{
			{Type: batchv1.JobFailureTarget, Status: corev1.ConditionTrue}, {Type: batchv1.JobFailed, Status: corev1.ConditionTrue},
		}}
	}
	testkit.Must(t, client.IgnoreNotFound(c.Status().Update(t.Context(), job))) // an outdated Job deletes itself
}

// createWithNewField creates a FelixBroker that sets the field which the previous chart lacks. It returns a function that
// checks the field.
func createWithNewField(t *testing.T, c client.Client, namespace string) (check func(after string)) {
	t.Helper()
	b := &v1alpha1.FelixBroker{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "felix"},
		Spec:       v1alpha1.FelixBrokerSpec{Image: "felix", RackTopologyKey: "example.com/rack"},
	}
	b.Default()
	testkit.Eventually(t, "the new field is accepted", func() bool { return c.Create(t.Context(), b) == nil })
	return func(after string) {
		t.Helper()
		var now v1alpha1.FelixBroker
		testkit.Must(t, c.Get(t.Context(), client.ObjectKeyFromObject(b), &now))
		if served := hasNewField(getCRD(t, c, "felixbrokers")); !served || now.Spec.RackTopologyKey != b.Spec.RackTopologyKey {
			t.Fatalf("after %s, the CRD has the new field: %t; its value is %q", after, served, now.Spec.RackTopologyKey)
		}
	}
}

func TestRollbackKeepsNewerCRDs(t *testing.T) {
	const ns = "rollback"
	c, old := connect(t), previous(t)
	namespace(t, c, ns)
	withCRDHook(t, c, ns, "install", old, "--take-ownership")
	defer removeCRDs(t, c)
	defer must(t, "", "uninstall", "felix", "--no-hooks", "--namespace", ns)
	withCRDHook(t, c, ns, "upgrade", chartDir)
	check := createWithNewField(t, c, ns)
	withCRDHook(t, c, ns, "rollback", "1")
	check("a rollback")
	withCRDHook(t, c, ns, "upgrade", old)
	check("an upgrade to the earlier chart")
	if withCRDHook(t, c, ns, "upgrade", chartDir) {
		t.Error("a Job ran although the CRDs are current")
	}
}

// The released charts have the CRDs in their manifests.
func TestUpgradeFromCRDsInTheManifest(t *testing.T) {
	const released = `{{- if .Values.crds.install }}{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{ $.Files.Get $path | replace "\n  annotations:\n" "\n  annotations:\n    helm.sh/resource-policy: keep\n" | trim }}
{{- end }}{{- end }}`
	for ns, serverSide := range map[string]string{"server-side": "true", "client-side": "false"} {
		t.Run(ns, func(t *testing.T) {
			c, old := connect(t), previous(t)
			namespace(t, c, ns)
			testkit.Must(t, os.WriteFile(filepath.Join(old, "templates", "crds.yaml"), []byte(released), 0o600))
			withCRDHook(t, c, ns, "install", old, "--take-ownership", "--server-side="+serverSide)
			defer removeCRDs(t, c)
			defer must(t, "", "uninstall", "felix", "--no-hooks", "--namespace", ns)
			uid := getCRD(t, c, "felixstreams").UID
			withCRDHook(t, c, ns, "upgrade", chartDir)
			withCRDHook(t, c, ns, "rollback", "1")
			withCRDHook(t, c, ns, "upgrade", chartDir)
			check := createWithNewField(t, c, ns)
			withCRDHook(t, c, ns, "upgrade", old, "--set", "crds.install=false")
			check("going back with crds.install=false")
			if serverSide == "true" {
				withCRDHook(t, c, ns, "rollback", "1")
			} else { // a client-side rollback cannot patch a CRD that the current manifest lacks
				withCRDHook(t, c, ns, "upgrade", old, "--reset-values")
			}
			withCRDHook(t, c, ns, "upgrade", chartDir, "--reset-values")
			if crd := getCRD(t, c, "felixstreams"); crd.UID != uid || crd.DeletionTimestamp != nil || !hasNewField(getCRD(t, c, "felixbrokers")) {
				t.Error("a CRD was deleted, or was not upgraded again")
			}
		})
	}
}
