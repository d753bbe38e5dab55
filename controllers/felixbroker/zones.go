package felixbroker

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

const (
	// zoneTableTTL is how long a zoneTable is reused. A pod on an unlisted node causes an earlier rebuild.
	zoneTableTTL = 10 * time.Minute
	// maxSpareNodes limits how many nodes without a broker a zoneTable lists. A broker that is scheduled to a listed
	// node finds its zone at once. On any other node, the broker waits for the kubelet to update the ConfigMap volume.
	maxSpareNodes = 256
)

// zoneTable maps Kubernetes nodes to the value of their zone label. The map is not modified after it is built.
type zoneTable struct {
	label   string
	builtAt time.Time
	zones   map[string]string
}

// nodeZones returns the zone of each node that runs or may run a pod. Pods need this table because they have no
// permission to read Nodes, and Kubernetes before 1.35 does not copy the zone label to pods. On error, nodeZones also
// returns the previous table.
func (r *Reconciler) nodeZones(ctx context.Context, b *v1alpha1.FelixBroker, pods []corev1.Pod) (map[string]string, error) {
	last := r.zones.get(b.UID)
	next := zoneTable{label: desired.ZoneLabel(b), builtAt: r.cfg.Clock.Now(), zones: map[string]string{}}
	current := last.label == next.label && next.builtAt.Sub(last.builtAt) < zoneTableTTL
	for i := range pods {
		if node := pods[i].Spec.NodeName; node != "" {
			zone, known := last.zones[node]
			next.zones[node], current = zone, current && known
		}
	}
	if current {
		return last.zones, nil
	}
	nodes, err := r.listNodes(ctx)
	if err != nil && !errors.Is(err, errNodesForbidden) {
		return last.zones, fmt.Errorf("list nodes: %w", err)
	}
	for i := range nodes {
		if _, used := next.zones[nodes[i].Name]; used || i < maxSpareNodes {
			next.zones[nodes[i].Name] = nodes[i].Labels[next.label]
		}
	}
	r.zones.set(b.UID, next)
	return next.zones, nil
}
