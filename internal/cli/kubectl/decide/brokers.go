package decide

import (
	"slices"
	"strings"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// NameOneBroker is the remedy if a namespace has several FelixBrokers.
const NameOneBroker = "specify one by name"

// OnlyBroker returns the only FelixBroker of a namespace, or a *Refusal if there is none or more than one.
func OnlyBroker(all []v1alpha1.FelixBroker, namespace string) (*v1alpha1.FelixBroker, error) {
	switch len(all) {
	case 0:
		return nil, refuse("select another namespace with -n", "there is no FelixBroker in namespace %s", namespace)
	case 1:
		return &all[0], nil
	}
	var names []string
	for i := range all {
		names = append(names, all[i].Name)
	}
	slices.Sort(names)
	return nil, refuse(NameOneBroker, "there are several FelixBrokers in namespace %s: %s", namespace, strings.Join(names, ", "))
}

// Member returns the cluster member with the given pod name or node ID, or a *Refusal if there is none.
func Member(b *v1alpha1.FelixBroker, c *admin.ClusterStatus, name string) (*admin.ClusterBroker, error) {
	node := name
	for _, s := range b.Status.Brokers {
		if s.Name == name && s.NodeID != "" {
			node = s.NodeID
		}
	}
	var names []string
	for i := range c.Brokers {
		if c.Brokers[i].Node == node {
			return &c.Brokers[i], nil
		}
		names = append(names, c.Brokers[i].Node)
	}
	return nil, refuse("", "%s is not a broker of %s/%s; its brokers are %s", name, b.Namespace, b.Name, strings.Join(names, ", "))
}

// PodOf returns the pod name for a broker's node ID, or the ID itself if status.brokers does not list it.
func PodOf(b *v1alpha1.FelixBroker, node string) string {
	for _, s := range b.Status.Brokers {
		if s.NodeID == node {
			return s.Name
		}
	}
	return node
}

// ordinal returns the ordinal in the name of one of b's pods, or -1 for any other name.
func ordinal(b *v1alpha1.FelixBroker, pod string) int32 {
	text, ok := strings.CutPrefix(pod, b.Name+"-")
	if !ok || text == "" || len(text) > 3 {
		return -1
	}
	n := int32(0)
	for _, r := range text {
		if r < '0' || r > '9' {
			return -1
		}
		n = n*10 + r - '0'
	}
	return n
}

// Replicas returns the desired number of brokers. Under Internal autoscaling, spec.replicas is only the initial count.
func Replicas(b *v1alpha1.FelixBroker) int32 {
	if a := b.Spec.Autoscaling; a != nil && a.Mode == v1alpha1.AutoscalingInternal && b.Status.TargetReplicas > 0 {
		return b.Status.TargetReplicas
	}
	return b.Replicas()
}
