package decide

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

// Recreate is a plan to delete a FelixBroker and all its PVCs, and to create an empty FelixBroker of the same name.
// Deleting only the PVCs is not enough, because a FelixBroker bootstraps a cluster only once.
type Recreate struct {
	Loss
	Object *v1alpha1.FelixBroker // the FelixBroker to create
	// Unprotect reports that spec.deletionPolicy must first be set to Delete. Otherwise FelixStreams or FelixCaches
	// would block the deletion.
	Unprotect bool
	// Discard reports that storage.whenDeleted must first be set to Delete. Otherwise terminating PVCs would block the
	// deletion.
	Discard bool
	// RetainClaims reports that storage.whenDeleted must first be set to Retain, because the operator does not delete
	// other namespaces' records. The command deletes the PVCs itself.
	RetainClaims bool
	// Unblock is the remedy if the operator refuses to discard the PVCs because other namespaces use them. It is empty
	// unless Discard is set and the user cannot list those namespaces.
	Unblock string
}

// PlanRecreate plans to recreate a FelixBroker. It returns a *Refusal unless quorum loss is confirmed, and the
// FelixBroker has volumes and is not being deleted.
func PlanRecreate(s *Snapshot) (Recreate, error) {
	b := s.Broker
	d := Diagnose(s)
	switch {
	case b.DeletionTimestamp != nil:
		return Recreate{}, refuse("", "%s/%s is being deleted", b.Namespace, b.Name)
	case d.Verdict != MajorityDown && d.Verdict != MajorityLost:
		return Recreate{}, refuse("", "--recreate requires confirmed quorum loss: %s", d.Summary)
	case reportedReady(b):
		return Recreate{}, refuse("", "--recreate requires confirmed quorum loss: the operator reports %s/%s as Ready", b.Namespace, b.Name)
	case !b.HasStorage():
		return Recreate{}, refuse("run 'kubectl felix recover' for options", "%s/%s has no volumes", b.Namespace, b.Name)
	case len(s.Shared) > 0 && len(Terminating(s.Claims)) > 0:
		return Recreate{}, refuse("ask their teams to delete those objects first", "the operator does not discard deleted PVCs that other namespaces use: %s", strings.Join(s.Shared, ", "))
	}
	mayBeShared := len(s.Shared) > 0 || s.SharedUnknown
	inUse := len(s.Streams) > 0 || len(s.Caches) > 0 || s.CachesUnknown || mayBeShared
	r := Recreate{Object: freshManifest(b), Unprotect: inUse && b.Spec.DeletionPolicy != v1alpha1.BrokerDelete}
	r.Discard = len(Terminating(s.Claims)) > 0
	r.RetainClaims = mayBeShared && !r.Discard && b.Spec.Storage.WhenDeleted == v1alpha1.ClaimDelete
	if r.Discard && s.SharedUnknown {
		r.Unblock = unblockAdvice(b, Terminating(s.Claims))
	}
	var pods []string
	for _, p := range d.Brokers {
		pods = append(pods, p.Pod)
	}
	r.Alternatives = slices.Concat(s.harmlessOptions(d.Brokers), lastResortOptions(b, d.Brokers), []string{s.keepVolumeAdvice(pods...)})
	r.Losses = dataLosses(s)
	for i := range s.Claims {
		r.Losses = append(r.Losses, "PVC "+s.Claims[i].Name+" and its volume, unless the volume's reclaim policy is Retain")
	}
	r.Losses = append(r.Losses, "token revocations, except those that you restore from a backup")
	r.Losses = append(r.Losses, "the CA: clients that use a copy of ConfigMap "+b.Name+"-ca will need the new CA certificate")
	if backup := b.Spec.Backup; backup != nil && !backup.Suspend && backup.Retention != (v1alpha1.BackupRetention{}) {
		r.Losses = append(r.Losses, "the backups in "+backup.Destination.URL+", as those of the new cluster replace them; to keep them, change spec.backup first")
	}
	r.Phrase = fmt.Sprintf("lose all records of %d streams of %s/%s", len(s.Streams), b.Namespace, b.Name)
	if len(s.Shared) > 0 {
		r.Phrase += fmt.Sprintf(" and %d of other namespaces", len(s.Shared))
	}
	return r, nil
}

// unblockAdvice returns the commands that let a deletion continue. Other namespaces' objects do not block it if the PVCs
// are retained, and a terminating PVC does not block it once its pod is terminating.
func unblockAdvice(b *v1alpha1.FelixBroker, terminating []corev1.PersistentVolumeClaim) string {
	var pods []string
	for i := range terminating {
		pods = append(pods, strings.TrimPrefix(terminating[i].Name, desired.DataClaim+"-"))
	}
	return fmt.Sprintf(`to continue, run: kubectl patch felixbroker %[1]s -n %[2]s --type merge -p '{"spec":{"storage":{"whenDeleted":"Retain"}}}'; `+
		"then give up the terminating PVCs, with any records of other namespaces: kubectl delete pod %[3]s -n %[2]s --ignore-not-found --wait=false",
		b.Name, b.Namespace, strings.Join(pods, " "))
}

// dataLosses lists the streams and caches whose contents are lost with the cluster.
func dataLosses(s *Snapshot) (losses []string) {
	for i := range s.Streams {
		if st := &s.Streams[i]; !st.InDatabase() { // records in PostgreSQL are not lost with the cluster
			losses = append(losses, fmt.Sprintf("all records of stream %s (%s%s)", st.Name, st.Spec.Durability, reportedSize(st.Status.Bytes)))
		}
	}
	for _, object := range s.Shared {
		losses = append(losses, "all contents of "+object)
	}
	if s.SharedUnknown {
		losses = append(losses, "all streams and caches of other namespaces, which you may not list")
	}
	losses = append(losses, "all streams not managed by a FelixStream, and their records")
	if s.CachesUnknown {
		return append(losses, "all caches and their entries")
	}
	for i := range s.Caches {
		c := &s.Caches[i]
		losses = append(losses, fmt.Sprintf("all entries of cache %s (%s%s)", c.Name, c.Spec.Durability, reportedSize(c.Status.LogBytes)))
	}
	return append(losses, "all caches not managed by a FelixCache, and their entries")
}

func reportedSize(n *resource.Quantity) string {
	if n == nil {
		return ""
	}
	return ", last reported size " + n.String()
}

// reportedReady reports whether the operator considers b Ready, as an independent check of the diagnosis.
func reportedReady(b *v1alpha1.FelixBroker) bool {
	return meta.IsStatusConditionTrue(b.Status.Conditions, v1alpha1.ConditionReady)
}

// freshManifest returns a copy of b without its status and server-set metadata, ready to be created.
func freshManifest(b *v1alpha1.FelixBroker) *v1alpha1.FelixBroker {
	n := &v1alpha1.FelixBroker{
		TypeMeta: metav1.TypeMeta{APIVersion: v1alpha1.GroupVersion.String(), Kind: v1alpha1.BrokerKind},
		ObjectMeta: metav1.ObjectMeta{
			Name: b.Name, Namespace: b.Namespace, Labels: maps.Clone(b.Labels), Annotations: maps.Clone(b.Annotations),
			OwnerReferences: slices.Clone(b.OwnerReferences),
		},
	}
	// With the admission plugin OwnerReferencesPermissionEnforcement, blockOwnerDeletion requires permission to update the
	// owner's finalizers. A user without it would delete the FelixBroker and then fail to create it.
	for i := range n.OwnerReferences {
		n.OwnerReferences[i].BlockOwnerDeletion = nil
	}
	b.Spec.DeepCopyInto(&n.Spec)
	n.Spec.State = v1alpha1.StateReconcile
	if n.Spec.Replicas != nil { // an autoscaler may have set a count below the voters, which is invalid in a new object
		n.Spec.Replicas = new(b.Replicas())
	}
	n.Spec.Restore, n.Spec.Recovery = nil, nil // the new cluster starts empty
	return n
}
