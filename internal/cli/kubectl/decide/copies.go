package decide

import (
	"fmt"
	"strings"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
)

// Every option that deletes or recreates something comes after the places where a copy may survive. The plugin cannot
// inspect those places, so it names all of them, and is specific where the FelixBroker or the brokers reveal one.

// standbyAdvice returns the way to continue with the copy in another cluster.
func standbyAdvice(b *v1alpha1.FelixBroker) string {
	const manual = " (docs/operations/mirroring.md#failing-over-without-the-source)"
	if b.Spec.Mirror != nil || b.Spec.MirrorAccess != nil {
		return "this cluster is configured for mirroring, so the other cluster may have the records: run 'kubectl felix mirror status' there, and promote its standbys" + manual
	}
	return "if a mirror has copied the records to another cluster, promote that standby" + manual
}

// backupAdvice returns the way to read a stream from a backup.
func backupAdvice(b *v1alpha1.FelixBroker) string {
	const manual = " (docs/operations/kubernetes-backup.md#restore-one-stream)"
	if backup := b.Spec.Backup; backup != nil {
		return "the backups in " + backup.Destination.URL + " may have the records: restore the stream under a new name" + manual
	}
	return "if you have a backup, restore the stream under a new name" + manual
}

// keepVolumeAdvice returns the way to keep the volumes of the given pods when their PVCs are deleted.
func (s *Snapshot) keepVolumeAdvice(pods ...string) string {
	var volumes []string
	for i := range s.Claims {
		c := &s.Claims[i]
		for _, pod := range pods {
			if c.Name == desired.DataClaim+"-"+pod && c.Spec.VolumeName != "" {
				volumes = append(volumes, c.Spec.VolumeName)
			}
		}
	}
	if len(volumes) == 0 {
		return "if a disk is still intact, keep it: 'felix export' reads its records"
	}
	return fmt.Sprintf(`if a disk may still be intact, keep it, because 'felix export' reads its records: kubectl patch pv %s -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'`,
		strings.Join(volumes, " "))
}

// lostStreamAdvice returns the options for streams that have lost Durable shards. Deleting a stream comes last, because
// that also deletes its other shards and the old copies that moves have left.
func (s *Snapshot) lostStreamAdvice() []string {
	options := []string{"if the old volume still exists, for example as a Released PersistentVolume, keep it: its shards can return (docs/operations/returning-volume.md), or you can save them with 'felix export'. " +
		"They cannot return after you delete their stream, add shards to it or promote it by force"}
	for i := range s.Cluster.Brokers {
		if m := &s.Cluster.Brokers[i]; oldCopies(m) > 0 {
			options = append(options, fmt.Sprintf("%s has old copies of %d moved shards, which may include the lost ones: save them with 'felix export' (docs/guides/cluster.md#old-copies-of-durable-shards)",
				PodOf(s.Broker, m.Node), oldCopies(m)))
		}
	}
	options = append(options, standbyAdvice(s.Broker), backupAdvice(s.Broker))
	for _, name := range s.Cluster.LostStreams {
		options = append(options, "stream "+name+": last, copy the records that you need from its other shards, which can be newer than any other copy. "+
			"Delete the stream (a FelixStream needs deletionPolicy: Delete), then recreate it or restore it from a backup")
	}
	return options
}

// oldCopies returns the number of moved shards of which a broker last reported a copy that may be the only intact one.
func oldCopies(m *admin.ClusterBroker) int {
	if m.Facts == nil {
		return 0
	}
	return m.Facts.UnconfirmedCopies + m.Facts.RetainedCopies
}
