package clusterops

import (
	"context"
	"fmt"

	"felix.dev/felix/broker/admin"
)

// AddGroups returns a Request that raises the number of data groups to total.
func AddGroups(total uint32) Request {
	return Change(func(ctx context.Context, c *admin.Client, id string) error {
		return c.SetCluster(ctx, admin.ClusterChange{Groups: total}, id)
	})
}

// GroupsProgress describes the groups that are not ready yet, and reports whether the cluster has at least total data
// groups that are all led and fully replicated.
func GroupsProgress(st *admin.ClusterStatus, total uint32) (line string, done bool) {
	available := 0
	for i := range st.Brokers {
		if !st.Brokers[i].Draining {
			available++
		}
	}
	needed := min(st.Replicas, available)
	if needed > 2 && needed%2 == 0 { // the cluster rounds an even count down
		needed--
	}
	ready := uint32(0)
	for i := range st.Groups {
		g := &st.Groups[i]
		voters := 0
		for _, m := range g.Members {
			if m.Voter {
				voters++
			}
		}
		if g.Group != 0 && g.Group <= total && !g.Pending && g.Leader != "" && voters >= needed {
			ready++
		}
	}
	return fmt.Sprintf("%d of %d groups are ready", ready, total), ready == total
}
