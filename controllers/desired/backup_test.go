package desired

import (
	"slices"
	"testing"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"felix.dev/felix/api/v1alpha1"
)

func TestJobPodsRunWhereBrokersRun(t *testing.T) {
	at := v1alpha1.BackupLocation{URL: "s3://bucket/$(AWS_SECRET_ACCESS_KEY)", CredentialsSecret: "s3", CAConfigMap: "ca"}
	b := broker(func(b *v1alpha1.FelixBroker) {
		b.Spec.AssignedUID = true
		b.Spec.PodTemplate = podTemplateOf(nil, nil,
			`{"imagePullSecrets":[{"name":"pull"}],"tolerations":[{"key":"felix"}],"containers":[{"name":"sidecar","image":"other"}]}`)
		b.Spec.Backup = &v1alpha1.Backup{Destination: at, Retention: v1alpha1.BackupRetention{Keep: 7, KeepWithin: metav1.Duration{Duration: time.Hour}}}
	})
	pod := BackupCronJob(b).Spec.JobTemplate.Spec.Template
	s := &pod.Spec
	if s.SecurityContext.RunAsUser != nil || len(s.ImagePullSecrets) != 1 || len(s.Tolerations) != 1 || len(s.Containers) != 1 || s.Containers[0].Image != b.Spec.Image {
		t.Errorf("pod spec: %v", s)
	}
	want := []string{"backup", "prune", "s3://bucket/$$(AWS_SECRET_ACCESS_KEY)", "--keep=7", "--keep-within=1h0m0s", "--s3-ca-file=/etc/felix/tls/s3/ca.crt"}
	if s.InitContainers[0].Args[1] != "create" || !slices.Equal(s.Containers[0].Args, want) {
		t.Errorf("runs %q, then %q", s.InitContainers[0].Args, s.Containers[0].Args)
	}
	selects := func(selector labels.Set) bool { return selector.AsSelector().Matches(labels.Set(pod.Labels)) }
	if selects(Selector(b)) {
		t.Error("the pod is selected as a broker")
	}
	for _, rule := range NetworkPolicy(b, Facts{OperatorNamespace: "felix-system"}).Spec.Ingress {
		named := slices.ContainsFunc(rule.From, func(p networkingv1.NetworkPolicyPeer) bool {
			return p.PodSelector != nil && selects(p.PodSelector.MatchLabels)
		})
		if port := rule.Ports[0].Port.IntVal; named != (port == PortAdmin) {
			t.Errorf("the rule for port %d selects the pod: %t", port, named)
		}
	}
}
