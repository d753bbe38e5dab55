package podsim

import (
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// pvcProtection is the finalizer that blocks the deletion of a PVC while a pod uses it.
const pvcProtection = "kubernetes.io/pvc-protection"

// syncClaims binds and expands PVCs, and removes the protection finalizer from deleted PVCs that no pod uses.
func (s *Sim) syncClaims(ctx context.Context) error {
	var all corev1.PersistentVolumeClaimList
	if err := s.client.List(ctx, &all, client.InNamespace(s.namespace)); err != nil {
		return err
	}
	injected := s.currentFaults()
	var problems []error
	for i := range all.Items {
		claim := &all.Items[i]
		switch want := claim.Spec.Resources.Requests[corev1.ResourceStorage]; {
		case claim.DeletionTimestamp != nil:
			problems = append(problems, s.releaseClaim(ctx, claim))
		case injected.noBinding[claim.Name]:
		case claim.Status.Phase != corev1.ClaimBound, want.Cmp(claim.Status.Capacity[corev1.ResourceStorage]) > 0:
			problems = append(problems, s.bindClaim(ctx, claim))
		}
	}
	return errors.Join(problems...)
}

// bindClaim gives a PVC a volume of the requested size.
func (s *Sim) bindClaim(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	if claim.Spec.VolumeName == "" {
		if err := s.client.Create(ctx, volumeFor(claim, "")); err != nil && !apierrors.IsAlreadyExists(err) {
			return err
		}
		claim.Spec.VolumeName = volumeName(claim)
		if err := s.client.Update(ctx, claim); err != nil {
			return err
		}
	}
	claim.Status.Phase = corev1.ClaimBound
	claim.Status.AccessModes = claim.Spec.AccessModes
	claim.Status.Capacity = corev1.ResourceList{corev1.ResourceStorage: claim.Spec.Resources.Requests[corev1.ResourceStorage]}
	return s.client.Status().Update(ctx, claim)
}

func (s *Sim) releaseClaim(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	i := slices.Index(claim.Finalizers, pvcProtection)
	if i < 0 {
		return nil
	}
	var pods corev1.PodList
	if err := s.client.List(ctx, &pods, client.InNamespace(s.namespace)); err != nil {
		return err
	}
	for j := range pods.Items {
		// An unscheduled pod does not block the deletion of its PVC.
		used := slices.ContainsFunc(pods.Items[j].Spec.Volumes, func(v corev1.Volume) bool {
			return v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == claim.Name
		})
		if used && pods.Items[j].Spec.NodeName != "" {
			return nil
		}
	}
	claim.Finalizers = slices.Delete(claim.Finalizers, i, i+1)
	if err := s.client.Update(ctx, claim); client.IgnoreNotFound(err) != nil {
		return err
	}
	return s.deleteVolume(ctx, volumeName(claim))
}

func volumeName(claim *corev1.PersistentVolumeClaim) string { return "pv-" + string(claim.UID) }

// volumeFor returns the volume of a PVC. If host is not empty, the volume has affinity to that node.
func volumeFor(claim *corev1.PersistentVolumeClaim, host string) *corev1.PersistentVolume {
	volume := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: volumeName(claim)},
		Spec: corev1.PersistentVolumeSpec{
			Capacity:    corev1.ResourceList{corev1.ResourceStorage: claim.Spec.Resources.Requests[corev1.ResourceStorage]},
			AccessModes: claim.Spec.AccessModes,
			// Dynamically provisioned volumes use Delete, whereas the API default is Retain.
			PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimDelete,
			PersistentVolumeSource: corev1.PersistentVolumeSource{
				CSI: &corev1.CSIPersistentVolumeSource{Driver: "podsim.felix.dev", VolumeHandle: volumeName(claim)},
			},
		},
	}
	if host != "" {
		volume.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
			MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{host}}},
		}}}}
	}
	return volume
}

func (s *Sim) deleteVolume(ctx context.Context, name string) error {
	volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
	if err := s.client.Delete(ctx, volume); err != nil {
		return client.IgnoreNotFound(err)
	}
	patch := client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"finalizers":null}}`))
	return client.IgnoreNotFound(s.client.Patch(ctx, volume, patch))
}

// Strand replaces the volume of the named PVC with one that has affinity to the given node, like a local volume.
func (s *Sim) Strand(ctx context.Context, name, host string) error {
	var claim corev1.PersistentVolumeClaim
	if err := s.client.Get(ctx, client.ObjectKey{Namespace: s.namespace, Name: name}, &claim); err != nil {
		return err
	}
	if err := s.deleteVolume(ctx, volumeName(&claim)); err != nil {
		return err
	}
	return s.client.Create(ctx, volumeFor(&claim, host))
}
