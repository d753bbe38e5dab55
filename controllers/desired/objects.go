package desired

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
)

// Objects are all objects of a broker, in the order in which they are best made, and what of the spec they leave out.
// Each has its kind, the labels of the broker, and the broker as its owner, but for the ClusterRoleBinding: an object of
// the cluster cannot belong to one of a namespace, and is removed by the finalizer. Whatever else carries the broker's
// labels and belongs to it is of no use any more.
//
// The Secrets are not among them: their content is controllers/pki's.
//
// Relays whose upstream is not there have none: their configuration needs its port.
//
// An error is a bug: no spec leads to one.
func Objects(b *v1alpha1.FelixBroker, f Facts) ([]client.Object, []Problem, error) {
	problems := unsupported(b)
	if b.IsRelay() && !upstreamKnown(b, f) {
		return nil, problems, nil
	}
	cm, hash, err := ConfigMap(b, f)
	if err != nil {
		return nil, nil, err
	}
	sts, refused := StatefulSet(b, f, hash)
	problems = append(problems, refused...)
	listeners, lacking := ListenerServices(b, f)
	problems = append(problems, lacking...)

	objects := []client.Object{
		ServiceAccount(b), ClusterRoleBinding(b), cm,
		HeadlessService(b), ClientService(b), AdminService(b),
	}
	if b.Spec.HTTP != nil {
		objects = append(objects, httpService(b))
	}
	if !b.Spec.NetworkPolicy.Disabled {
		objects = append(objects, NetworkPolicy(b, f))
	}
	if ca := CAConfigMap(b, f); ca != nil {
		objects = append(objects, ca)
	}
	if ca := UpstreamConfigMap(b); ca != nil {
		objects = append(objects, ca)
	}
	for _, s := range listeners {
		objects = append(objects, s)
	}
	if c, p := Certificate(b, f); c != nil {
		objects = append(objects, c)
	} else if p != nil {
		problems = append(problems, *p)
	}
	if c, p := publicCertificate(b, f); c != nil {
		objects = append(objects, c)
	} else if p != nil {
		problems = append(problems, *p)
	}
	if pdb := DisruptionBudget(b, f); pdb != nil {
		objects = append(objects, pdb)
	}
	objects = append(objects, sts)
	if m := PodMonitor(b, f); m != nil {
		objects = append(objects, m)
	}
	return objects, problems, nil
}

// owned is the metadata of an object that belongs to the broker.
func owned(b *v1alpha1.FelixBroker, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Name:            name,
		Namespace:       b.Namespace,
		Labels:          Labels(b),
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(b, v1alpha1.GroupVersion.WithKind(v1alpha1.BrokerKind))},
	}
}
