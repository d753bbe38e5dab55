package desired

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"felix.dev/felix/api/v1alpha1"
)

func templateHash(t *testing.T, b *v1alpha1.FelixBroker, f Facts) string {
	t.Helper()
	out, _ := objects(t, b, f)
	text, err := json.Marshal(find[*appsv1.StatefulSet](out, b.Name).Spec.Template)
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

// An operator upgrade must not restart unchanged brokers. If these hashes change, the upgrade replaces the pods of
// every FelixBroker, which the changelog must mention.
func TestPodTemplateHashIsStable(t *testing.T) {
	for name, c := range map[string]struct {
		broker *v1alpha1.FelixBroker
		want   string
	}{
		"defaults":   {broker(), hashOfDefaults},
		"everything": {fullBroker(), hashOfEverything},
	} {
		if got := templateHash(t, c.broker, facts()); got != c.want {
			t.Errorf("%s: the pod template's hash is %s, and was %s: an upgrade of the operator would restart all brokers", name, got, c.want)
		}
	}
}

// A setting that does not affect a running broker must not restart it.
func TestUnrelatedSettingsKeepPodTemplate(t *testing.T) {
	was := templateHash(t, broker(), facts())
	for name, c := range map[string]struct {
		broker *v1alpha1.FelixBroker
		facts  Facts
	}{
		"founding":      {broker(), Facts{}},
		"scaling":       {broker(func(b *v1alpha1.FelixBroker) { b.Spec.Replicas = new(int32(9)) }), facts(func(f *Facts) { f.Replicas = 8 })},
		"larger claims": {broker(func(b *v1alpha1.FelixBroker) { b.Spec.Storage.Size = resource.MustParse("1Ti") }), facts()},
		"voters":        {broker(func(b *v1alpha1.FelixBroker) { b.Spec.Replicas, b.Spec.Voters = new(int32(5)), new(int32(5)) }), facts()},
		"new CA":        {broker(), facts(func(f *Facts) { f.CABundle = []byte("other") })},
		"operator elsewhere, other kinds": {broker(), facts(func(f *Facts) {
			f.OperatorNamespace, f.PodMonitorKind, f.CertificateKind = "other", true, true
		})},
		"another listener": {broker(func(b *v1alpha1.FelixBroker) {
			b.Default()
			b.Spec.Listeners = append(b.Spec.Listeners, v1alpha1.Listener{Name: "two", Port: 5010})
		}), facts()},
		"status": {broker(func(b *v1alpha1.FelixBroker) { b.Status.Replicas, b.Generation, b.ResourceVersion = 3, 4, "5" }), facts()},
	} {
		if got := templateHash(t, c.broker, c.facts); got != was {
			t.Errorf("%s changes the pod template", name)
		}
	}
	if templateHash(t, broker(func(b *v1alpha1.FelixBroker) { b.Spec.Image = "other" }), facts()) == was {
		t.Error("another image does not change the pod template")
	}
}

// A PVC template is immutable, so it keeps the old size until the StatefulSet is recreated.
func TestClaimTemplateKeepsItsSize(t *testing.T) {
	b := broker(func(b *v1alpha1.FelixBroker) { b.Spec.Storage.Size = resource.MustParse("20Gi") })
	for name, c := range map[string]struct {
		size *resource.Quantity
		want string
	}{"there is one": {new(resource.MustParse("10Gi")), "10Gi"}, "made anew": {nil, "20Gi"}} {
		t.Run(name, func(t *testing.T) {
			out, _ := objects(t, b, facts(func(f *Facts) { f.ClaimSize = c.size }))
			claim := find[*appsv1.StatefulSet](out, b.Name).Spec.VolumeClaimTemplates[0]
			if got := claim.Spec.Resources.Requests.Storage().String(); got != c.want {
				t.Errorf("the claim template asks for %s, want %s", got, c.want)
			}
		})
	}
}

// The pods must fit the restricted pod security standard.
func TestPodsAreRestricted(t *testing.T) {
	spec := basePod(broker(), "h").Spec
	p, c := spec.SecurityContext, spec.Containers[0].SecurityContext
	switch {
	case p.RunAsNonRoot == nil || !*p.RunAsNonRoot, p.SeccompProfile == nil || p.SeccompProfile.Type != corev1.SeccompProfileTypeRuntimeDefault,
		c.AllowPrivilegeEscalation == nil || *c.AllowPrivilegeEscalation, c.ReadOnlyRootFilesystem == nil || !*c.ReadOnlyRootFilesystem,
		len(c.Capabilities.Drop) != 1 || c.Capabilities.Drop[0] != "ALL", spec.HostNetwork:
		t.Errorf("security contexts are %+v and %+v", p, c)
	}
}

// The termination grace period must exceed the broker's shutdown timeout.
func TestGracePeriodIsLongerThanTheShutdown(t *testing.T) {
	grace := *basePod(broker(), "h").Spec.TerminationGracePeriodSeconds
	if float64(grace) < shutdownTimeout.Seconds()+15 || grace > 300 {
		t.Errorf("the grace period is %d s, and a shutdown may take %s", grace, shutdownTimeout)
	}
}

func TestGoMemory(t *testing.T) {
	for limit, want := range map[string]string{"1Gi": "912680550", "100": "85", "9223372036854775807": "7839866231326559435", "": ""} {
		b := broker(func(b *v1alpha1.FelixBroker) {
			if limit != "" {
				b.Spec.Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(limit)}
			}
		})
		got := ""
		for _, e := range brokerEnv(b) {
			if e.Name == envMemLimit {
				got = e.Value
			}
		}
		if got != want {
			t.Errorf("of a limit of %q the Go runtime is told %q, want %q", limit, got, want)
		}
	}
}

const (
	hashOfDefaults   = "1a62b86e84bc2000"
	hashOfEverything = "2cb25b5cb90d2c8e"
)
