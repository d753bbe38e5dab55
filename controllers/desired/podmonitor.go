package desired

import (
	"maps"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"felix.dev/felix/api/v1alpha1"
)

// PodMonitorKind is the kind of the Prometheus operator's PodMonitor.
var PodMonitorKind = schema.GroupVersionKind{Group: "monitoring.coreos.com", Version: "v1", Kind: "PodMonitor"}

// PodMonitor returns the PodMonitor for the brokers' metrics, or nil if its CRD is not installed.
func PodMonitor(b *v1alpha1.FelixBroker, f Facts) *unstructured.Unstructured {
	if !f.PodMonitorKind {
		return nil
	}
	return podMonitor(b, f, b.Name, Selector(b))
}

func podMonitor(b *v1alpha1.FelixBroker, f Facts, name string, pods map[string]string) *unstructured.Unstructured {
	monitor := newUnstructured(b, PodMonitorKind, name, map[string]any{
		"selector": map[string]any{"matchLabels": toAnyMap(pods)},
		"podMetricsEndpoints": []any{
			map[string]any{"port": PortNameHealth, "path": "/metrics"},
		},
	})
	monitor.SetLabels(labels.Merge(f.PodMonitorLabels, monitor.GetLabels()))
	return monitor
}

// newUnstructured returns an object owned by b, of a kind whose Go types the operator does not import.
func newUnstructured(b *v1alpha1.FelixBroker, kind schema.GroupVersionKind, name string, spec map[string]any) *unstructured.Unstructured {
	u := &unstructured.Unstructured{Object: map[string]any{"spec": spec}}
	u.SetGroupVersionKind(kind)
	meta := ownedMeta(b, name)
	u.SetName(meta.Name)
	u.SetNamespace(meta.Namespace)
	u.SetLabels(maps.Clone(meta.Labels))
	u.SetOwnerReferences(meta.OwnerReferences)
	return u
}

func toAnyMap(labels map[string]string) map[string]any {
	out := make(map[string]any, len(labels))
	for k, v := range labels {
		out[k] = v
	}
	return out
}

func toAnySlice(texts []string) []any {
	out := make([]any, len(texts))
	for i, t := range texts {
		out[i] = t
	}
	return out
}
