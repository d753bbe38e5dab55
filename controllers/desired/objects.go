package desired

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
)

// Objects returns the objects of a FelixBroker in creation order, and a Problem for each setting that is not fully
// applied. Each object has its kind, the FelixBroker's labels and an owner reference. The cluster-scoped
// ClusterRoleBinding cannot have a namespaced owner, so the finalizer deletes it. Secrets, Jobs, the backup CronJob
// and the mirror's Deployment are not included. Any other object with these labels and this owner is obsolete.
//
// A relay pool whose upstream FelixBroker does not exist has only its CA ConfigMap, because its configuration needs the
// upstream's port. Problems in the spec never cause an error, so an error indicates a bug.
func Objects(b *v1alpha1.FelixBroker, f Facts) ([]client.Object, []Problem, error) {
	problems := append(unsupportedSettings(b), sourceProblems(b, f)...)
	if b.IsRelay() && !upstreamKnown(b, f) {
		// Existing relays keep running and their CA is still rotated, so their clients need the current bundle.
		if ca := CAConfigMap(b, f); ca != nil {
			return []client.Object{ca}, problems, nil
		}
		return nil, problems, nil
	}
	cm, hash, err := ConfigMap(b, f)
	if err != nil {
		return nil, nil, err
	}
	sts, templateProblems := StatefulSet(b, f, hash)
	problems = append(problems, templateProblems...)
	listeners, listenerProblems := ListenerServices(b, f)
	problems = append(problems, listenerProblems...)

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
	for _, s := range slices.Concat(listeners, kafkaServices(b, f)) {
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
	return append(objects, mirrorObjects(b, f)...), problems, nil
}

func ownedMeta(b *v1alpha1.FelixBroker, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Name:            name,
		Namespace:       b.Namespace,
		Labels:          Labels(b),
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(b, v1alpha1.GroupVersion.WithKind(v1alpha1.BrokerKind))},
	}
}
