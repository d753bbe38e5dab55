package desired

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"felix.dev/felix/api/v1alpha1"
)

// patchedPod returns the pod template that a patch produces, and the rejected fields.
func patchedPod(t *testing.T, p *v1alpha1.PodTemplate, change ...func(*v1alpha1.FelixBroker)) (corev1.PodTemplateSpec, []string) {
	t.Helper()
	b := broker(append(change, func(b *v1alpha1.FelixBroker) { b.Spec.PodTemplate = p })...)
	template, problems := podTemplate(b, "h")
	var refused []string
	for _, p := range problems {
		if p.Condition != v1alpha1.ConditionPodTemplateAccepted || p.Reason != v1alpha1.ReasonRefused || p.Message == "" {
			t.Errorf("problem %+v: want PodTemplateAccepted, Refused and a message", p)
		}
		refused = append(refused, p.Field)
	}
	return template, refused
}

func TestPodTemplateIsMerged(t *testing.T) {
	template, refused := patchedPod(t, podTemplateOf(map[string]string{"team": "shop"}, map[string]string{"a": "b"}, `
priorityClassName: high
nodeSelector: {disk: ssd}
terminationGracePeriodSeconds: 300
containers:
- {name: felix, image: mirror/felix:1, env: [{name: GOGC, value: "200"}, {name: GOMEMLIMIT, value: "1GiB"}], volumeMounts: [{name: scratch, mountPath: /tmp}]}
- {name: shipper, image: "shipper:1"}
volumes: [{name: scratch, emptyDir: {}}]
`))
	if refused != nil {
		t.Fatalf("refused %v, want nothing", refused)
	}
	spec := template.Spec
	if template.Labels["team"] != "shop" || template.Annotations["a"] != "b" || spec.PriorityClassName != "high" ||
		spec.NodeSelector["disk"] != "ssd" || *spec.TerminationGracePeriodSeconds != 300 || len(spec.Containers) != 2 {
		t.Errorf("the patch is not in the pod: %+v", template)
	}
	for _, c := range spec.Containers {
		if c.Name == Container && (c.Image != "mirror/felix:1" || len(c.VolumeMounts) != 6 || len(c.Ports) != 4 || len(c.Args) == 0) {
			t.Errorf("the broker's container is %+v", c)
		}
	}
}

func TestPodTemplateCannotBreakTheBroker(t *testing.T) {
	base := basePod(broker(), "h")
	for name, c := range map[string]struct {
		patch *v1alpha1.PodTemplate
		want  []string
	}{
		"selector": {podTemplateOf(map[string]string{LabelInstance: "x"}, nil, ""), []string{"spec.podTemplate.labels[app.kubernetes.io/instance]"}},
		"hash":     {podTemplateOf(nil, map[string]string{AnnotationConfigHash: "x"}, ""), []string{"spec.podTemplate.annotations[felix.dev/config-hash]"}},
		"ports": {
			podTemplateOf(nil, nil, `containers: [{name: felix, ports: [{containerPort: 9000, protocol: TCP}]}]`),
			[]string{"spec.podTemplate.spec.containers[felix].ports"},
		},
		"another port for QUIC": {
			podTemplateOf(nil, nil, `containers: [{name: felix, ports: [{$patch: replace}, {name: quic, containerPort: 9000, protocol: UDP}]}]`),
			[]string{"spec.podTemplate.spec.containers[felix].ports"},
		},
		"data volume": {
			podTemplateOf(nil, nil, `volumes: [{name: data, emptyDir: {}}]`),
			[]string{"spec.podTemplate.spec.volumes[data]"},
		},
		"certificates": {
			podTemplateOf(nil, nil, `volumes: [{name: peer-tls, secret: {secretName: mine}}]`),
			[]string{"spec.podTemplate.spec.volumes[peer-tls]"},
		},
		"all volumes": {
			podTemplateOf(nil, nil, `volumes: [{$patch: replace}]`),
			[]string{"spec.podTemplate.spec.volumes[config]", "spec.podTemplate.spec.volumes[server-tls]", "spec.podTemplate.spec.volumes[peer-tls]", "spec.podTemplate.spec.volumes[postgres]"},
		},
		"mount of the data": {
			podTemplateOf(nil, nil, `containers: [{name: felix, volumeMounts: [{mountPath: /var/lib/felix, name: config}]}]`),
			[]string{"spec.podTemplate.spec.containers[felix].volumeMounts[data]"},
		},
		"no mounts": {
			podTemplateOf(nil, nil, `containers: [{name: felix, volumeMounts: [{mountPath: /var/lib/felix, $patch: delete}]}]`),
			[]string{"spec.podTemplate.spec.containers[felix].volumeMounts[data]"},
		},
		"arguments": {
			podTemplateOf(nil, nil, `containers: [{name: felix, args: [serve, --dev]}]`),
			[]string{"spec.podTemplate.spec.containers[felix].args"},
		},
		"name": {
			podTemplateOf(nil, nil, `containers: [{name: felix, env: [{name: POD_NAME, value: events-0, valueFrom: null}]}]`),
			[]string{"spec.podTemplate.spec.containers[felix].env[POD_NAME]"},
		},
		"no name": {
			podTemplateOf(nil, nil, `containers: [{name: felix, env: [{name: POD_NAME, $patch: delete}]}]`),
			[]string{"spec.podTemplate.spec.containers[felix].env[POD_NAME]"},
		},
		"account": {podTemplateOf(nil, nil, `serviceAccountName: admin`), []string{"spec.podTemplate.spec.serviceAccountName"}},
		"grace":   {podTemplateOf(nil, nil, `terminationGracePeriodSeconds: 5`), []string{"spec.podTemplate.spec.terminationGracePeriodSeconds"}},
		"no broker": {
			podTemplateOf(nil, nil, `containers: [{name: felix, $patch: delete}]`),
			[]string{"spec.podTemplate.spec"},
		},
		"other containers instead": {
			podTemplateOf(nil, nil, `containers: [{$patch: replace}, {name: other, image: x}]`),
			[]string{"spec.podTemplate.spec"},
		},
		"typing error": {podTemplateOf(nil, nil, `priorityClass: high`), []string{"spec.podTemplate.spec"}},
		"wrong type":   {podTemplateOf(nil, nil, `containers: felix`), []string{"spec.podTemplate.spec"}},
		"list":         {&v1alpha1.PodTemplate{Spec: &runtime.RawExtension{Raw: []byte(`[]`)}}, []string{"spec.podTemplate.spec"}},
		"no JSON":      {&v1alpha1.PodTemplate{Spec: &runtime.RawExtension{Raw: []byte(`{`)}}, []string{"spec.podTemplate.spec"}},
		"empty":        {&v1alpha1.PodTemplate{Spec: &runtime.RawExtension{}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			template, refused := patchedPod(t, c.patch)
			if diff := cmp.Diff(c.want, refused); diff != "" {
				t.Errorf("refused (-want +got):\n%s", diff)
			}
			// Only the order may differ, because restored entries are appended.
			sorted := cmp.Options{
				cmpopts.SortSlices(func(x, y corev1.Volume) bool { return x.Name < y.Name }),
				cmpopts.SortSlices(func(x, y corev1.VolumeMount) bool { return x.Name < y.Name }),
				cmpopts.SortSlices(func(x, y corev1.EnvVar) bool { return x.Name < y.Name }),
			}
			if diff := cmp.Diff(base, template, sorted); diff != "" {
				t.Errorf("the pod is another one (-want +got):\n%s", diff)
			}
		})
	}
}

// Rejecting one field must not discard the rest of the patch.
func TestRejectedFieldKeepsRestOfPatch(t *testing.T) {
	template, refused := patchedPod(t, podTemplateOf(map[string]string{LabelName: "x", "team": "shop"}, nil, `
priorityClassName: high
containers: [{name: felix, args: [], ports: [{containerPort: 1, protocol: TCP}], env: [{name: A, value: b}]}]`))
	if len(refused) != 3 {
		t.Errorf("refused %v, want label, ports and arguments", refused)
	}
	if template.Labels["team"] != "shop" || template.Spec.PriorityClassName != "high" {
		t.Errorf("the rest is not honoured: %+v", template)
	}
}

// The data volume is protected even without storage.
func TestMemoryOnlyDataVolume(t *testing.T) {
	memory := func(b *v1alpha1.FelixBroker) { b.Spec.Storage = nil }
	template, refused := patchedPod(t, podTemplateOf(nil, nil, `volumes: [{name: data, emptyDir: null, hostPath: {path: /}}]`), memory)
	if diff := cmp.Diff([]string{"spec.podTemplate.spec.volumes[data]"}, refused); diff != "" {
		t.Errorf("refused (-want +got):\n%s", diff)
	}
	for _, v := range template.Spec.Volumes {
		if v.Name == DataClaim && v.EmptyDir == nil {
			t.Errorf("data is %+v, want a folder that goes with the pod", v)
		}
	}
}

// Any patch must produce a pod that has a broker container.
func FuzzPodTemplate(f *testing.F) {
	for _, s := range []string{
		`{}`, `{"containers":[{"name":"felix","$patch":"delete"}]}`, `{"$patch":"replace"}`, `{"volumes":{"a":1}}`,
		`{"$setElementOrder/containers":[{"name":"x"}]}`, `{"containers":[null]}`, `{"containers":null}`, `{"tolerations":[{"key":1}]}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, patch []byte) {
		b := broker(func(b *v1alpha1.FelixBroker) {
			b.Spec.PodTemplate = &v1alpha1.PodTemplate{Spec: &runtime.RawExtension{Raw: patch}}
		})
		template, _ := podTemplate(b, "h")
		for _, c := range template.Spec.Containers {
			if c.Name == Container && len(c.Ports) == 4 && len(c.VolumeMounts) >= 4 {
				return
			}
		}
		t.Fatalf("the broker is gone: %+v", template.Spec)
	})
}
