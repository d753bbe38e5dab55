package felixstream

import (
	"cmp"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

const defaultTombstoneLifetime = admin.Duration(24 * time.Hour)

// desiredCompaction converts spec.compaction to the form that brokers report.
func desiredCompaction(c *v1alpha1.Compaction) admin.Compaction {
	if c == nil {
		return admin.Compaction{}
	}
	duration := func(d *metav1.Duration) admin.Duration { return admin.Duration(cmp.Or(d, &metav1.Duration{}).Duration) }
	out := admin.Compaction{Enabled: c.Enabled, MinLag: duration(c.MinLag), MaxLag: duration(c.MaxLag), TombstoneLifetime: duration(c.TombstoneLifetime)}
	if out.OptOut = !c.Enabled; c.Enabled {
		out.TombstoneLifetime = cmp.Or(out.TombstoneLifetime, defaultTombstoneLifetime)
	}
	return out
}

// formatCompaction contributes to the persisted appliedHash, so its output must not change between releases.
func formatCompaction(c admin.Compaction) string {
	return fmt.Sprintf("{enabled %t, minLag %s, maxLag %s, tombstoneLifetime %s}",
		c.Enabled, time.Duration(c.MinLag), time.Duration(c.MaxLag), time.Duration(c.TombstoneLifetime))
}

func describeCompaction(c admin.Compaction) string {
	if c == (admin.Compaction{}) {
		return "unset"
	}
	return formatCompaction(c)
}

// losesCompaction reports whether unsetPolicy Reset ends compaction under a size limit, which would then remove the
// values of keys that rarely change.
func losesCompaction(want, have admin.StreamSpec) bool {
	return have.Compaction.Enabled && want.Compaction == admin.Compaction{} && want.Retention.MaxBytes > 0
}
