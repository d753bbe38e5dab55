package felixbroker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/plan"
)

// isVolumeRetained reports whether a PersistentVolume is known to outlive its PVC.
func (r *Reconciler) isVolumeRetained(ctx context.Context, name string) (bool, error) {
	var volume corev1.PersistentVolume
	switch err := r.cfg.Live.Get(ctx, types.NamespacedName{Name: name}, &volume); {
	case apierrors.IsNotFound(err), apierrors.IsForbidden(err):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("read PersistentVolume %s: %w", name, err)
	}
	return volume.DeletionTimestamp == nil && volume.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain, nil
}

// missingClaims returns the PVCs in status.volumes that no longer exist. It omits ordinals within the current replica
// count, whose PVCs the StatefulSet recreates immediately.
func (r *Reconciler) missingClaims(ctx context.Context, b *v1alpha1.FelixBroker, s *snapshot) (missing []plan.MissingClaim, _ error) {
	for _, v := range b.Status.Volumes {
		ordinal := claimOrdinal(b, v.Claim)
		exists := slices.ContainsFunc(s.claims, func(c corev1.PersistentVolumeClaim) bool { return c.Name == v.Claim })
		if exists || s.set != nil && ordinal < s.replicas() {
			continue
		}
		retained, err := r.isVolumeRetained(ctx, v.Volume)
		if err != nil {
			return nil, err
		}
		missing = append(missing, plan.MissingClaim{Name: v.Claim, Ordinal: ordinal, Volume: v.Volume, Retained: retained})
	}
	return missing, nil
}

// excludeFromPruning annotates the PVCs so that GitOps tools do not delete them.
func (r *Reconciler) excludeFromPruning(ctx context.Context, claims []corev1.PersistentVolumeClaim) error {
	var problems []error
	for i := range claims {
		lacking := desired.PruningAnnotations(claims[i].Annotations)
		if len(lacking) == 0 || claims[i].DeletionTimestamp != nil {
			continue
		}
		patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": lacking}})
		if err == nil {
			err = r.cfg.Client.Patch(ctx, claims[i].DeepCopy(), client.RawPatch(types.MergePatchType, patch), client.FieldOwner(fieldManager))
		}
		if client.IgnoreNotFound(err) != nil {
			problems = append(problems, fmt.Errorf("annotate PVC %s: %w", claims[i].Name, err))
		}
	}
	return errors.Join(problems...)
}

// volumeDeletionBlocker returns why deleting b now would destroy volumes that b is configured to retain, or "".
func (r *Reconciler) volumeDeletionBlocker(ctx context.Context, b *v1alpha1.FelixBroker) (string, error) {
	if !b.HasStorage() || b.Spec.Storage.WhenDeleted == v1alpha1.ClaimDelete {
		return "", nil
	}
	s, err := r.observe(ctx, r.cfg.Live, b, nil)
	if err != nil {
		return "", err
	}
	in, err := r.planInput(ctx, b, s)
	if err != nil {
		return "", err
	}
	if w, ok := plan.CheckDeletion(in); !ok {
		return "deletion is blocked by " + w.Message + ", or set spec.storage.whenDeleted to Delete to discard all volumes", nil
	}
	return "", nil
}
