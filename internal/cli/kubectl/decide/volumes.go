package decide

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/text/usertext"
)

// VolumeManual is the page that explains how to save the volume of a deleted PVC.
const VolumeManual = "docs/operations/deleted-pvcs.md"

// Terminating returns the PVCs that are marked for deletion but still bound to their volumes.
func Terminating(claims []corev1.PersistentVolumeClaim) []corev1.PersistentVolumeClaim {
	return slices.DeleteFunc(slices.Clone(claims), func(c corev1.PersistentVolumeClaim) bool {
		return c.DeletionTimestamp == nil || c.Status.Phase != corev1.ClaimBound
	})
}

// Reported returns a condition's message if the condition has the given reason and describes the current spec.
func Reported(b *v1alpha1.FelixBroker, condition, reason string) (message string, ok bool) {
	c := meta.FindStatusCondition(b.Status.Conditions, condition)
	if c == nil || c.Reason != reason || b.Status.ObservedGeneration < b.Generation {
		return "", false
	}
	return c.Message, true
}

// diagnoseTerminatingClaims puts the steps that save the volumes of terminating PVCs before all other options.
func (s *Snapshot) diagnoseTerminatingClaims(d *Diagnosis) {
	var claims, volumes []string
	for _, c := range Terminating(s.Claims) {
		claims, volumes = append(claims, c.Name), append(volumes, c.Spec.VolumeName)
	}
	if len(claims) == 0 {
		return
	}
	b := s.Broker
	message := fmt.Sprintf("%s/%s has terminating PVCs: %s. Stopping a pod destroys its volume, so do not delete these pods", b.Namespace, b.Name, strings.Join(claims, ", "))
	if d.Verdict == Healthy || d.Verdict == Stopped {
		d.Verdict, d.Summary, d.Options = Degraded, message, nil
	} else {
		d.Summary = message + ".\n" + d.Summary
	}
	d.Options = slices.Insert(d.Options, 0, fmt.Sprintf(`save the volumes (%s):
      1. Now: kubectl patch pv %s -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'
      2. When clients can be interrupted: kubectl felix hibernate %[3]s -n %[4]s --wait
      3. Recreate each PVC for its volume, with the commands in the manual.
      4. kubectl felix wake %[3]s -n %[4]s`, VolumeManual, strings.Join(volumes, " "), b.Name, b.Namespace),
		"if you deleted a PVC on purpose, follow all four steps anyway and then run 'kubectl felix replace-volume POD', which moves the data first. "+
			"If you delete its pod instead, the broker restarts empty, and shards that only it stored are lost")
}

// diagnoseMissingClaims replaces the diagnosis if stopped brokers have no PVCs, because the data may still exist on the
// PersistentVolumes.
func (s *Snapshot) diagnoseMissingClaims(d *Diagnosis) {
	b := s.Broker
	var missing []string
	for _, v := range b.Status.Volumes {
		if !slices.ContainsFunc(s.Claims, func(c corev1.PersistentVolumeClaim) bool { return c.Name == v.Claim }) {
			missing = append(missing, fmt.Sprintf("%s (volume %s)", v.Claim, v.Volume))
		}
	}
	if _, blocked := Reported(b, v1alpha1.ConditionStorageReady, v1alpha1.ReasonClaimMissing); len(missing) == 0 || !blocked && d.Verdict != Stopped {
		return
	}
	d.Verdict, d.Summary = Stopped, fmt.Sprintf("%s/%s has stopped brokers whose PVCs were deleted: %s", b.Namespace, b.Name, strings.Join(missing, ", "))
	d.Options = []string{
		"if a volume still exists, recreate its PVC (" + VolumeManual + "), then run 'kubectl felix wake " + b.Name + "'",
		"if it does not, its broker starts empty. If that affects a majority, promote a standby (docs/operations/mirroring.md) or restore a backup (docs/operations/backup-restore.md)",
	}
}

// diagnoseUnreadableShards adds an option for each broker that is up but cannot read some of its shards.
func (s *Snapshot) diagnoseUnreadableShards(d *Diagnosis) {
	for i := range s.Cluster.Brokers {
		m := &s.Cluster.Brokers[i]
		if !m.Up || m.Facts == nil || m.Facts.Shards == nil || m.Facts.Shards.Unreadable == 0 {
			continue
		}
		if d.Verdict == Healthy {
			d.Verdict, d.Summary = Degraded, fmt.Sprintf("%s/%s has quorum, but some shards cannot be read", s.Broker.Namespace, s.Broker.Name)
		}
		d.Options = append(d.Options, fmt.Sprintf("%s: if its image was changed, restore the previous image; otherwise see docs/operations/troubleshooting.md. Cause: %s",
			PodOf(s.Broker, m.Node), usertext.Escape(m.Facts.Shards.Problem)))
	}
}
