package felixstream

import (
	"cmp"

	"felix.dev/felix/api/v1alpha1"
)

// nameWinner returns the oldest of several FelixStreams that use one stream name. Ties in creation time go to the owner
// recorded in the catalog, then to the lowest object name, so the result is independent of reconcile order.
func nameWinner(streams []v1alpha1.FelixStream, ownerUID string) *v1alpha1.FelixStream {
	var best *v1alpha1.FelixStream
	for i := range streams {
		s := &streams[i]
		if best == nil || comparePriority(s, best, ownerUID) < 0 {
			best = s
		}
	}
	return best
}

func comparePriority(a, b *v1alpha1.FelixStream, ownerUID string) int {
	owns := func(s *v1alpha1.FelixStream) int {
		if ownerUID != "" && string(s.UID) == ownerUID {
			return 0
		}
		return 1
	}
	return cmp.Or(
		a.CreationTimestamp.Compare(b.CreationTimestamp.Time),
		cmp.Compare(owns(a), owns(b)),
		cmp.Compare(a.Name, b.Name),
	)
}
