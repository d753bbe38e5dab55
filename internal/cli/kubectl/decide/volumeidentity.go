package decide

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/controllers/plan"
)

// lastUsedVolume returns the PersistentVolume on which a PVC's broker was last in sync, or "" if that is not recorded.
func (s *Snapshot) lastUsedVolume(claim string) string {
	for _, v := range s.Broker.Status.Volumes {
		if v.Claim == claim {
			return v.LastInSync
		}
	}
	return ""
}

// startsEmpty reports whether a PVC has, or is waiting for, a newly provisioned volume without a data source.
// Provisioners name a volume after the UID of its PVC, so a volume with another name may have existed before.
func startsEmpty(claim *corev1.PersistentVolumeClaim) bool {
	c := plan.ClaimOf(claim)
	return !c.HasSource && (c.Volume == "" || c.UID != "" && strings.HasSuffix(c.Volume, c.UID))
}

// replacedByEmptyVolume reports whether a broker's PVC has an empty volume instead of the one that stored its data.
func (s *Snapshot) replacedByEmptyVolume(pod string, claim *corev1.PersistentVolumeClaim) bool {
	if !startsEmpty(claim) {
		return false
	}
	if used := s.lastUsedVolume(claim.Name); used != "" {
		return used != claim.Spec.VolumeName
	}
	if s.Cluster == nil {
		return false
	}
	// Older operators record no volume. A broker cannot have joined from a volume that was provisioned later.
	m, err := Member(s.Broker, s.Cluster, pod)
	return err == nil && !m.Joined.IsZero() && m.Joined.Before(claim.CreationTimestamp.Time)
}

// volumeDetail describes a bound volume that may store the broker's data.
func (s *Snapshot) volumeDetail(claim *corev1.PersistentVolumeClaim) string {
	detail := fmt.Sprintf("PVC %s is bound to volume %s", claim.Name, claim.Spec.VolumeName)
	if used := s.lastUsedVolume(claim.Name); used != "" && used != claim.Spec.VolumeName {
		detail += ", whose contents are unverified: the broker was last in sync on " + used
	}
	return detail
}
