//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	felixv1 "felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/s3server"
)

// startObjectStore runs SeaweedFS in its own namespace, which outlives those of the brokers. The location has an
// endpoint and a credentials Secret, with which the operator also sets AWS_EC2_METADATA_DISABLED.
func startObjectStore(t *testing.T) felixv1.BackupLocation {
	t.Helper()
	weed := os.Getenv("E2E_SEAWEEDFS")
	mustHave(t, weed, "E2E_SEAWEEDFS")
	const namespace = "felix-e2e-s3"
	testkit.Must(t, kube.clearNamespace(suiteCtx, namespace))
	kube.deleteAtEnd(namespace)
	object := metav1.ObjectMeta{Namespace: namespace, Name: "s3", Labels: map[string]string{"app": "s3"}}
	pod := &corev1.Pod{ObjectMeta: object, Spec: corev1.PodSpec{
		AutomountServiceAccountToken: new(false), EnableServiceLinks: new(false), TerminationGracePeriodSeconds: new(int64(1)),
		Containers: []corev1.Container{{
			Name: "s3", Image: env.image, ImagePullPolicy: corev1.PullIfNotPresent, WorkingDir: "/tmp",
			Command: []string{
				weed, "-logtostderr", "server", "-dir=/tmp", "-ip=127.0.0.1", "-ip.bind=0.0.0.0", "-master.telemetry=false", "-master.peers=none",
				"-master.volumeSizeLimitMB=64", "-volume.max=32", "-volume.minFreeSpace=0", "-s3", "-s3.port.iceberg=0",
			},
			Env: []corev1.EnvVar{
				{Name: "AWS_ACCESS_KEY_ID", Value: s3server.AccessKey},
				{Name: "AWS_SECRET_ACCESS_KEY", Value: s3server.SecretKey},
				{Name: "AWS_EC2_METADATA_DISABLED", Value: "true"},
			},
			ReadinessProbe: &corev1.Probe{PeriodSeconds: 1, ProbeHandler: corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(8333)}}},
			VolumeMounts:   []corev1.VolumeMount{{Name: "data", MountPath: "/tmp"}},
		}},
		Volumes: []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}},
	}}
	mountNodePaths(pod, weed, "/lib", "/lib64")
	service := &corev1.Service{ObjectMeta: object, Spec: corev1.ServiceSpec{
		Selector: object.Labels, Ports: []corev1.ServicePort{{Name: "s3", Port: 8333}, {Name: "filer", Port: 8888}},
	}}
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}
	for _, o := range []client.Object{ns, service, pod} {
		// The pod is rejected until the namespace has its default ServiceAccount.
		eventually(t, time.Minute, "create the S3 server", func(ctx context.Context) error { return kube.apply(ctx, o) })
	}
	t.Cleanup(func() { _ = kube.Delete(context.WithoutCancel(suiteCtx), ns) })
	// A bucket is a directory of the filer, which creates it with its first file.
	eventually(t, 2*time.Minute, "create the bucket", func(ctx context.Context) error {
		_, err := kube.kube.CoreV1().RESTClient().Put().Namespace(namespace).Resource("services").Name("s3:filer").
			SubResource("proxy").Suffix("buckets", s3server.Bucket, "created").Body([]byte("x")).DoRaw(ctx)
		return err
	})
	return felixv1.BackupLocation{
		URL: "s3://" + s3server.Bucket + "/main", Endpoint: fmt.Sprintf("http://s3.%s.svc:8333", namespace),
		Region: s3server.Region, CredentialsSecret: "s3",
	}
}

func (b *broker) storeCredentials(t *testing.T, name, secretKey string) {
	t.Helper()
	testkit.Must(t, kube.apply(suiteCtx, &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: name},
		StringData: map[string]string{"AWS_ACCESS_KEY_ID": s3server.AccessKey, "AWS_SECRET_ACCESS_KEY": secretKey},
	}))
}
