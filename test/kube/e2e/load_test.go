//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/test/kube/e2e/report"
)

// grant creates a ServiceAccount with the given verbs, if any, on the namespace's streams.
func (b *broker) grant(ctx context.Context, account string, verbs ...string) error {
	object := metav1.ObjectMeta{Namespace: b.namespace, Name: account}
	if err := kube.apply(ctx, &corev1.ServiceAccount{ObjectMeta: object}); err != nil || len(verbs) == 0 {
		return err
	}
	return b.allow(ctx, account, verbs...)
}

// allow grants a ServiceAccount the given verbs on the namespace's streams.
func (b *broker) allow(ctx context.Context, account string, verbs ...string) error {
	object := metav1.ObjectMeta{Namespace: b.namespace, Name: account}
	err := kube.apply(ctx, &rbacv1.Role{ObjectMeta: object, Rules: []rbacv1.PolicyRule{
		{APIGroups: []string{"felix.dev"}, Resources: []string{"felixstreams"}, Verbs: verbs},
	}})
	if err != nil {
		return err
	}
	return kube.apply(ctx, &rbacv1.RoleBinding{
		ObjectMeta: object,
		RoleRef:    rbacv1.RoleRef{APIGroup: "rbac.authorization.k8s.io", Kind: "Role", Name: account},
		Subjects:   []rbacv1.Subject{{Kind: "ServiceAccount", Namespace: b.namespace, Name: account}},
	})
}

var runs atomic.Int64

// load is a load client in its pod.
type load struct {
	b         *broker
	name, run string
}

// loadPod returns the pod of a load client. Its only credentials are a broker token and the brokers' CA.
func (b *broker) loadPod(account string, args ...string) *corev1.Pod {
	name := fmt.Sprintf("load-%d", runs.Add(1))
	yes, no, user, expires := true, false, int64(65532), int64(600)
	all := append([]string{
		"--addr", fmt.Sprintf("%s.%s.svc:5000", b.name, b.namespace),
		"--tenant", b.namespace, "--stream", "default/" + b.stream, "--run", fmt.Sprintf("%s-%d", name, time.Now().UnixNano()),
	}, args...)
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: name, Labels: map[string]string{"app": "load"}},
		Spec: corev1.PodSpec{
			ServiceAccountName: account, AutomountServiceAccountToken: &no, RestartPolicy: corev1.RestartPolicyNever,
			TerminationGracePeriodSeconds: new(int64),
			SecurityContext: &corev1.PodSecurityContext{
				RunAsNonRoot: &yes, RunAsUser: &user, FSGroup: &user,
				SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
			},
			// Do not evict the pod from a lost node, because its ledger would be lost.
			Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
			Containers: []corev1.Container{{
				Name: "load", Image: env.image, ImagePullPolicy: corev1.PullIfNotPresent,
				Command: []string{"/loadclient"}, Args: all,
				Ports: []corev1.ContainerPort{{Name: "http", ContainerPort: 9090}},
				// Without a request, a busy broker on the same node starves the client.
				Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("50m")}},
				SecurityContext: &corev1.SecurityContext{
					AllowPrivilegeEscalation: &no, ReadOnlyRootFilesystem: &yes,
					Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
				},
				VolumeMounts: []corev1.VolumeMount{
					{Name: "token", MountPath: "/var/run/secrets/felix", ReadOnly: true},
					{Name: "ca", MountPath: "/etc/felix/ca", ReadOnly: true},
				},
			}},
			Volumes: []corev1.Volume{
				{Name: "token", VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
					Sources: []corev1.VolumeProjection{{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{
						Audience: b.audience(), ExpirationSeconds: &expires, Path: "token",
					}}},
				}}},
				{Name: "ca", VolumeSource: corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{
					LocalObjectReference: corev1.LocalObjectReference{Name: b.name + "-ca"},
				}}},
			},
		},
	}
}

// startLoad starts a load client, which publishes as soon as it is authorized.
func (b *broker) startLoad(t *testing.T, change func(*corev1.Pod)) *load {
	t.Helper()
	pod := b.loadPod("load", "--publishers", "8", "--rate", "50")
	if change != nil {
		change(pod)
	}
	// Wait for the bundle first, so that the kubelet's mount backoff is not attributed to the brokers.
	eventually(t, 2*time.Minute, "the CA bundle for clients", func(ctx context.Context) error {
		return kube.get(ctx, b.namespace, b.name+"-ca", &corev1.ConfigMap{})
	})
	if err := kube.Create(suiteCtx, pod); err != nil {
		t.Fatal(err)
	}
	l := &load{b: b, name: pod.Name}
	t.Cleanup(func() {
		ctx := context.WithoutCancel(suiteCtx)
		if t.Failed() {
			kube.saveDiagnostics(title(t))
		}
		_ = kube.Delete(ctx, pod, client.GracePeriodSeconds(0))
	})
	return l
}

// lightLoad lowers the rate of a load client that runs for minutes.
func lightLoad(p *corev1.Pod) {
	p.Spec.Tolerations = nil // the ledger must stay off the nodes that are replaced
	p.Spec.Containers[0].Args = append(p.Spec.Containers[0].Args, "--rate", "20")
}

func (l *load) report(ctx context.Context) (report.Report, error) {
	var r report.Report
	text, err := kube.kube.CoreV1().Pods(l.b.namespace).ProxyGet("http", l.name, "9090", "/report", nil).DoRaw(ctx)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return r, fmt.Errorf("%w: %q", err, text)
	}
	if r.Failed != "" {
		return r, fmt.Errorf("the load client gave up: %s; trouble:\n%s", r.Failed, strings.Join(r.Trouble, "\n"))
	}
	return r, nil
}

// awaitAcks waits until the given number of further records are acknowledged.
func (l *load) awaitAcks(t *testing.T, records uint64, within time.Duration) report.Report {
	t.Helper()
	var last report.Report
	var until uint64
	eventually(t, within, fmt.Sprintf("%d records acknowledged", records), func(ctx context.Context) error {
		r, err := l.report(ctx)
		if err != nil {
			return err
		}
		if until == 0 {
			until = r.Acked + records
		}
		if last = r; r.Acked < until {
			return fmt.Errorf("%d are; failure: %q; trouble: %s", r.Acked, r.Failed, strings.Join(r.Trouble, "; "))
		}
		return nil
	})
	return last
}

func (l *load) post(path string) error {
	return kube.kube.CoreV1().RESTClient().Post().Namespace(l.b.namespace).Resource("pods").
		Name(l.name + ":9090").SubResource("proxy").Suffix(path).Do(suiteCtx).Error()
}

// finish stops the load and returns its final report.
func (l *load) finish(t *testing.T) report.Report {
	t.Helper()
	if err := l.post("stop"); err != nil {
		t.Fatalf("telling the load client to stop: %v", err)
	}
	var last report.Report
	eventually(t, 3*time.Minute, "the load client's verdict", func(ctx context.Context) error {
		r, err := l.report(ctx)
		if err == nil && !r.Done {
			err = fmt.Errorf("not done: %s", r)
		}
		last = r
		return err
	})
	return last
}

// underLoad calls do while records are published and received, and then checks the delivery guarantees.
func (b *broker) underLoad(t *testing.T, what string, do func()) report.Report {
	t.Helper()
	l := b.startLoad(t, nil)
	return l.during(t, what, do)
}

// during is like underLoad, for a load that is already running.
func (l *load) during(t *testing.T, what string, do func()) report.Report {
	t.Helper()
	l.awaitAcks(t, 500, 2*time.Minute)
	began := time.Now()
	do()
	took := time.Since(began)
	if t.Failed() {
		return report.Report{}
	}
	l.awaitAcks(t, 1000, 2*time.Minute)
	r := l.finish(t)
	for _, wrong := range r.Wrong() {
		t.Errorf("%s: %s", what, wrong)
	}
	if r.Refused+r.Unknown > 0 {
		t.Errorf("%s: %d publishes failed though the client tries for two minutes", what, r.Refused+r.Unknown)
	}
	if t.Failed() {
		t.Logf("trouble:\n%s", strings.Join(r.Trouble, "\n"))
	}
	t.Logf("%s (%s): %s", what, took.Round(time.Second), r)
	measured(what, fmt.Sprintf("took %s; %s", took.Round(100*time.Millisecond), r))
	return r
}

// once runs a load client to completion and returns its report.
func (b *broker) once(t *testing.T, account string, change func(*corev1.Pod), args ...string) report.Report {
	t.Helper()
	pod := b.loadPod(account, append([]string{"--publishers", "1", "--patience", "30s"}, args...)...)
	if change != nil {
		change(pod)
	}
	if err := kube.Create(suiteCtx, pod); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = kube.Delete(context.WithoutCancel(suiteCtx), pod, client.GracePeriodSeconds(0)) })
	eventually(t, 2*time.Minute, "the client's end", func(ctx context.Context) error {
		var p corev1.Pod
		if err := kube.get(ctx, b.namespace, pod.Name, &p); err != nil {
			return err
		}
		if p.Status.Phase != corev1.PodSucceeded && p.Status.Phase != corev1.PodFailed {
			return fmt.Errorf("the pod is %s", p.Status.Phase)
		}
		return nil
	})
	text, err := kube.log(suiteCtx, b.namespace, pod.Name, false)
	if err != nil {
		t.Fatal(err)
	}
	// The report is the last line, after the log.
	lines := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	var r report.Report
	if err := json.Unmarshal(lines[len(lines)-1], &r); err != nil {
		t.Fatalf("no report: %v\n%s", err, text)
	}
	return r
}
