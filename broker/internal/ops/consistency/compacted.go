package consistency

import (
	"fmt"
	"slices"

	"felix.dev/felix/broker/replica"
)

// equallyCompacted returns the largest set of replicas that must have the same records from the given offset on, and
// reports the others as skipped. If there are others, resume is the offset from which all replicas can be compared.
func (v *verification) equallyCompacted(name string, from uint64, nodes []string, digests []replica.Digest) (set []string, sums []replica.Digest, resume uint64) {
	for _, d := range digests {
		resume = max(resume, d.Compaction.Point)
	}
	if from >= resume || len(nodes) == 1 {
		return nodes, digests, 0
	}
	for _, d := range digests {
		m := d.Compaction
		equal := slices.DeleteFunc(slices.Clone(digests), func(other replica.Digest) bool { return !sameStage(other, d) })
		if m.Settled(m.Point, m.Purged) && len(equal) > max(len(sums), 1) {
			sums = equal
		}
	}
	for i, node := range nodes {
		if len(sums) > 0 && sameStage(digests[i], sums[0]) {
			set = append(set, node)
		} else {
			v.skip(fmt.Sprintf("%s on %s: offsets below %d are at another stage of compaction", name, node, resume))
		}
	}
	if len(set) == len(nodes) {
		resume = 0
	}
	return set, sums, resume
}

func sameStage(a, b replica.Digest) bool { return a.Compaction == b.Compaction && a.Kept == b.Kept }
