package plan

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"felix.dev/felix/api/v1alpha1"
)

// ClaimOf converts a PVC. The caller sets Ordinal, Problem and the fields that depend on other objects.
func ClaimOf(c *corev1.PersistentVolumeClaim) Claim {
	return Claim{
		Name: c.Name, UID: string(c.UID), Terminating: c.DeletionTimestamp != nil,
		Requested: c.Spec.Resources.Requests[corev1.ResourceStorage], Capacity: c.Status.Capacity[corev1.ResourceStorage],
		Replace: c.Annotations[v1alpha1.AnnotationReplace] == "true",
		Drained: c.Annotations[AnnotationDrained] == "true", Volume: c.Spec.VolumeName,
		Class: ptr.Deref(c.Spec.StorageClassName, ""), Created: c.CreationTimestamp.Time, Version: c.ResourceVersion,
		HasSource: c.Spec.DataSource != nil || c.Spec.DataSourceRef != nil || c.Spec.Selector != nil,
	}
}
