package desired

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
)

// MirrorContextKey is the key of the context file in the Secret that spec.mirror.sourceSecret names.
const MirrorContextKey = "context.yaml"

const (
	volumeMirrorSource = "mirror-source"
	mirrorSourceDir    = "/etc/felix/source"
)

// MirrorName returns the name of the mirror's Deployment, NetworkPolicy and PodMonitor.
func MirrorName(b *v1alpha1.FelixBroker) string { return b.Name + "-mirror" }

// MirrorAccessName returns the name of the Service through which other clusters reach the admin API.
func MirrorAccessName(b *v1alpha1.FelixBroker) string { return b.Name + "-mirror-access" }

// MirrorSelector selects the mirror's pods.
func MirrorSelector(b *v1alpha1.FelixBroker) map[string]string {
	l := Labels(b)
	l[LabelComponent] = "mirror"
	return l
}

// MirrorArgs returns the arguments with which a subcommand of `felix mirror` runs in the mirror's pod. The command can
// have several words, such as "drill start".
func MirrorArgs(b *v1alpha1.FelixBroker, command string, flags, streams []string) []string {
	return slices.Concat(strings.Fields("mirror "+command), []string{serverNameFlag(b)}, flags, []string{"--"}, streams)
}

// MirrorBlocked returns why the mirror must not run, or "". A standby could take a name that a restore needs.
func MirrorBlocked(b *v1alpha1.FelixBroker) string {
	if b.Spec.Mirror == nil {
		return "spec.mirror is not set"
	}
	return copyBlocked(b)
}

// MirrorDeployment returns the Deployment for spec.mirror, which must be set. Its pods may overlap during an update,
// because the brokers make duplicate mirrors harmless.
func MirrorDeployment(b *v1alpha1.FelixBroker) *appsv1.Deployment {
	pod, _ := overriddenMirrorPod(b) // jobProblems reports the ignored overrides
	pod.Annotations = jobAnnotations(pod.Annotations, []jobStep{{command: Container}})
	c := &pod.Spec.Containers[0]
	c.Env = bypassProxy(c.Env)
	c.Args = escapeArgs(MirrorArgs(b, "run", []string{"--listen=" + portSuffix(PortHealth)}, b.Spec.Mirror.Streams))
	var replicas int32
	if MirrorBlocked(b) == "" {
		replicas = 1
	}
	return &appsv1.Deployment{
		TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "Deployment"},
		ObjectMeta: ownedMeta(b, MirrorName(b)),
		Spec:       appsv1.DeploymentSpec{Replicas: &replicas, Selector: &metav1.LabelSelector{MatchLabels: MirrorSelector(b)}, Template: *pod},
	}
}

func overriddenMirrorPod(b *v1alpha1.FelixBroker) (*corev1.PodTemplateSpec, []Problem) {
	m := b.Spec.Mirror
	pod := baseJobPod(b, &v1alpha1.BackupLocation{}, m.Resources)
	maps.Copy(pod.Labels, MirrorSelector(b))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	// A forced promotion runs in this pod, which must therefore start without the source's Secret.
	source := secretVolume(volumeMirrorSource, m.SourceSecret)
	source.Secret.Optional = new(true)
	pod.Spec.Volumes = append(pod.Spec.Volumes, source)
	c := &pod.Spec.Containers[0]
	c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: volumeMirrorSource, MountPath: mirrorSourceDir, ReadOnly: true})
	c.Env = append(c.Env,
		corev1.EnvVar{Name: "FELIX_MIRROR_SOURCE", Value: mirrorSourceDir + "/" + MirrorContextKey},
		corev1.EnvVar{Name: "FELIX_TENANT", Value: b.Namespace})
	c.Ports = []corev1.ContainerPort{{Name: PortNameHealth, ContainerPort: PortHealth, Protocol: corev1.ProtocolTCP}}
	c.LivenessProbe, c.ReadinessProbe = httpProbe("/healthz", 10, 6), httpProbe("/healthz", 5, 2)
	return pod, overridePod(pod, "mirror", MirrorSelector(b), m.PodTemplate)
}

// mirrorObjects returns the objects for spec.mirror and spec.mirrorAccess, except the Deployment.
func mirrorObjects(b *v1alpha1.FelixBroker, f Facts) (objects []client.Object) {
	if ranges, _ := mirrorRanges(b); len(ranges) > 0 {
		objects = append(objects, mirrorAccessService(b))
	}
	if b.Spec.Mirror == nil {
		return objects
	}
	if !b.Spec.NetworkPolicy.Disabled {
		objects = append(objects, ingressPolicy(b, MirrorName(b), MirrorSelector(b), append(metricsRules(b, f), additionalRules(b)...)))
	}
	if f.PodMonitorKind {
		objects = append(objects, podMonitor(b, f, MirrorName(b), MirrorSelector(b)))
	}
	return objects
}

func mirrorAccessService(b *v1alpha1.FelixBroker) *corev1.Service {
	a := b.Spec.MirrorAccess
	s := baseService(b, MirrorAccessName(b))
	s.Annotations = maps.Clone(a.Annotations)
	s.Spec.Ports = []corev1.ServicePort{tcpPort(PortNameAdmin, PortAdmin)}
	setServiceType(s, v1alpha1.Listener{Type: cmp.Or(v1alpha1.ListenerType(a.Type), v1alpha1.ListenerLoadBalancer)})
	if s.Spec.Type == corev1.ServiceTypeLoadBalancer {
		s.Spec.LoadBalancerSourceRanges, _ = mirrorRanges(b)
	}
	return s
}

// mirrorRanges returns the usable entries of spec.mirrorAccess.sourceRanges and the others. One invalid range would make
// the API server reject the brokers' whole NetworkPolicy.
func mirrorRanges(b *v1alpha1.FelixBroker) (valid, invalid []string) {
	for _, text := range cmp.Or(b.Spec.MirrorAccess, &v1alpha1.MirrorAccess{}).SourceRanges {
		if p, ok := parseRange(text); ok {
			valid = append(valid, p.String())
		} else {
			invalid = append(invalid, text)
		}
	}
	return valid, invalid
}

// mirrorPeers returns the mirrors that may connect to the admin port.
func mirrorPeers(b *v1alpha1.FelixBroker) (peers []networkingv1.NetworkPolicyPeer) {
	if b.Spec.Mirror != nil {
		peers = append(peers, networkingv1.NetworkPolicyPeer{PodSelector: &metav1.LabelSelector{MatchLabels: MirrorSelector(b)}})
	}
	a := b.Spec.MirrorAccess
	if a == nil {
		return peers
	}
	ranges, _ := mirrorRanges(b)
	for _, cidr := range ranges {
		peers = append(peers, networkingv1.NetworkPolicyPeer{IPBlock: &networkingv1.IPBlock{CIDR: cidr}})
	}
	anyMirror := MirrorSelector(b)
	delete(anyMirror, LabelInstance)
	for _, namespace := range a.Namespaces {
		peers = append(peers, networkingv1.NetworkPolicyPeer{
			NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: namespace}},
			PodSelector:       &metav1.LabelSelector{MatchLabels: anyMirror},
		})
	}
	return peers
}
