package felixbroker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/plan"
)

const (
	// nodeListCost is the time for which a node list is reused, per node. It limits the load on a large cluster.
	nodeListCost = 100 * time.Millisecond
	// forbiddenRetry is the time after which a read that the operator had no permission for is tried again.
	forbiddenRetry = time.Minute
)

// removalTaints are the taints that node autoscalers set instead of a cordon.
var removalTaints = []string{"ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted"}

// nodeList is an immutable list of nodes that all FelixBrokers share.
type nodeList struct {
	nodes     []corev1.Node
	forbidden bool
	expires   time.Time
}

// volumeBinding describes how a PersistentVolume is tied to nodes.
type volumeBinding struct {
	nodeBound   bool                 // the volume is not known to outlive its node
	selector    *corev1.NodeSelector // identifies the volume's node; nil if nothing does
	created     time.Time
	forbiddenAt time.Time // when reading the volume was forbidden, or zero
}

// observeCordons records in o which volumes are bound to nodes, and the state of those nodes. It never fails, because
// the disruption budget must still be updated.
func (r *Reconciler) observeCordons(ctx context.Context, b *v1alpha1.FelixBroker, s *snapshot, o *plan.Observed) {
	if !b.HasStorage() {
		return
	}
	state := r.pollStateOf(b)
	bindings := map[string]volumeBinding{}
	for i := range o.Claims {
		c := &o.Claims[i]
		binding, err := r.bindingOf(ctx, c.Volume, state.volumeBindings)
		if err != nil {
			logIncomplete(ctx, err)
		} else if !c.Capacity.IsZero() { // the volume that an unbound PVC names may not exist yet
			bindings[c.Volume] = binding
		}
		c.NodeBound = err != nil || binding.nodeBound
	}
	state.volumeBindings = bindings
	if !slices.ContainsFunc(o.Claims, func(c plan.Claim) bool { return c.NodeBound }) {
		return
	}
	if b.Generation != b.Status.ObservedGeneration { // the user may have uncordoned a node for this change
		r.expireNodes()
	}
	list := r.recentNodes(ctx)
	for i := range o.Claims {
		locateClaim(&o.Claims[i], bindings[o.Claims[i].Volume], o.Pods, list.nodes)
	}
	o.SpareNode = s.set != nil && slices.ContainsFunc(list.nodes, func(n corev1.Node) bool { return isSpare(ctx, &n, s) })
	o.NodesForbidden = list.forbidden
}

// markCordonedPods sets Pod.Cordoned while a scale-up lacks pods, so that the plan can make way for a node drain. If the
// nodes are unknown, the scale-up keeps blocking evictions.
func (r *Reconciler) markCordonedPods(ctx context.Context, b *v1alpha1.FelixBroker, o *plan.Observed) {
	if b.IsRelay() || o.Cluster == nil || max(len(o.Pods), len(o.Cluster.Brokers)) >= int(b.Status.TargetReplicas) {
		return
	}
	nodes := r.recentNodes(ctx).nodes
	for i := range o.Pods {
		p := &o.Pods[i]
		p.Cordoned = slices.ContainsFunc(nodes, func(n corev1.Node) bool { return n.Name == p.Host && isCordoned(&n) })
	}
}

// bindingOf returns the binding of the named volume. It prefers known, because a volume never moves to another node.
func (r *Reconciler) bindingOf(ctx context.Context, name string, known map[string]volumeBinding) (volumeBinding, error) {
	if binding, ok := known[name]; name == "" || ok && (binding.forbiddenAt.IsZero() || r.cfg.Clock.Since(binding.forbiddenAt) < forbiddenRetry) {
		return binding, nil
	}
	var volume corev1.PersistentVolume
	switch err := r.cfg.Live.Get(ctx, types.NamespacedName{Name: name}, &volume); {
	case apierrors.IsForbidden(err):
		return volumeBinding{nodeBound: true, forbiddenAt: r.cfg.Clock.Now()}, nil
	case apierrors.IsNotFound(err):
		return volumeBinding{}, nil
	case err != nil:
		return volumeBinding{}, fmt.Errorf("read PersistentVolume %s: %w", name, err)
	}
	return volumeBinding{nodeBound: !isAttachable(&volume), selector: hostSelector(&volume), created: volume.CreationTimestamp.Time}, nil
}

// recentNodes returns the shared node list, and refreshes it if it has expired. After an error, it keeps the old nodes.
// That includes a lost permission, which must not release a drain that is waiting.
func (r *Reconciler) recentNodes(ctx context.Context) *nodeList {
	now, last := r.cfg.Clock.Now(), r.nodeList.Load()
	if last != nil && now.Before(last.expires) {
		return last
	}
	nodes, err := r.listNodes(ctx)
	next := &nodeList{expires: now.Add(max(r.cfg.PollInterval, time.Duration(len(nodes))*nodeListCost))}
	switch {
	case errors.Is(err, errNodesForbidden) && (last == nil || len(last.nodes) == 0):
		next.forbidden, next.expires = true, now.Add(forbiddenRetry)
	case err != nil:
		logIncomplete(ctx, fmt.Errorf("list nodes: %w", err))
		if last != nil {
			next.nodes = last.nodes
		}
	}
	for i := range nodes {
		n := &nodes[i]
		next.nodes = append(next.nodes, corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: n.Name, Labels: n.Labels, CreationTimestamp: n.CreationTimestamp}, Spec: n.Spec,
		})
	}
	r.nodeList.Store(next)
	return next
}

// expireNodes makes the next observation list the nodes again.
func (r *Reconciler) expireNodes() {
	if last := r.nodeList.Load(); last != nil {
		r.nodeList.Store(&nodeList{nodes: last.nodes})
	}
}

func deletesPod(a plan.Action) bool {
	_, ok := a.(plan.DeletePod)
	return ok
}

// locateClaim records the state of c's node. That is the pod's node, or the volume's node while the pod has none.
func locateClaim(c *plan.Claim, binding volumeBinding, pods []plan.Pod, nodes []corev1.Node) {
	var host string
	if i := slices.IndexFunc(pods, func(p plan.Pod) bool { return p.Ordinal == c.Ordinal }); i >= 0 {
		host = pods[i].Host
	}
	i := slices.IndexFunc(nodes, func(n corev1.Node) bool { return n.Name == host })
	if host == "" && binding.selector != nil {
		i = volumeNode(binding.selector, nodes)
	}
	if i < 0 {
		return
	}
	if isCordoned(&nodes[i]) {
		c.Cordoned = nodes[i].Name
	}
	c.NodeRecreated = binding.selector != nil && nodes[i].CreationTimestamp.After(binding.created)
}

// volumeNode returns the index of a node that selector matches, or -1. A custom label can match several nodes, and the
// pod can then start on any that is not cordoned.
func volumeNode(selector *corev1.NodeSelector, nodes []corev1.Node) int {
	matcher := nodeaffinity.NewLazyErrorNodeSelector(selector)
	found := -1
	for i := range nodes {
		if matches, err := matcher.Match(&nodes[i]); !matches || err != nil {
			continue
		}
		if !isCordoned(&nodes[i]) {
			return i
		}
		found = i
	}
	return found
}

func isCordoned(n *corev1.Node) bool {
	return n.Spec.Unschedulable || slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return slices.Contains(removalTaints, t.Key) })
}

// isSpare reports whether a node runs no broker, and its labels and taints admit one.
func isSpare(ctx context.Context, n *corev1.Node, s *snapshot) bool {
	if isCordoned(n) || slices.ContainsFunc(s.pods, func(p corev1.Pod) bool { return p.Spec.NodeName == n.Name }) {
		return false
	}
	pod := &corev1.Pod{Spec: s.set.Spec.Template.Spec}
	for _, taint := range n.Spec.Taints {
		tolerates := func(t corev1.Toleration) bool { return t.ToleratesTaint(log.FromContext(ctx), &taint, true) }
		if taint.Effect != corev1.TaintEffectPreferNoSchedule && !slices.ContainsFunc(pod.Spec.Tolerations, tolerates) {
			return false
		}
	}
	matches, err := nodeaffinity.GetRequiredNodeAffinity(pod).Match(n)
	return matches && err == nil
}

// missingClass returns the spec's StorageClass if a PVC may be about to move to it and it is known not to exist.
func (r *Reconciler) missingClass(ctx context.Context, b *v1alpha1.FelixBroker, claims []plan.Claim) (string, error) {
	if !slices.ContainsFunc(claims, func(c plan.Claim) bool { return c.Replace }) {
		return "", nil
	}
	name := b.Spec.Storage.StorageClassName
	if name == nil || *name == "" {
		return "", nil
	}
	switch err := r.cfg.Live.Get(ctx, types.NamespacedName{Name: *name}, &storagev1.StorageClass{}); {
	case apierrors.IsNotFound(err):
		return *name, nil
	case err != nil && !apierrors.IsForbidden(err):
		return "", fmt.Errorf("read StorageClass %s: %w", *name, err)
	}
	return "", nil
}
