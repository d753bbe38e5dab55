package cluster

import (
	"maps"
	"slices"

	"felix.dev/felix/internal/rules/clusterid"
)

// RecoveryPlan describes a forced recovery from one broker.
type RecoveryPlan struct {
	Cluster    string   `json:"cluster"`     // the cluster's current id
	Survivor   string   `json:"survivor"`    // node id of the broker to recover from
	Fenced     []string `json:"fenced"`      // node ids of the other members, which the recovery fences
	InProgress bool     `json:"in_progress"` // whether an earlier recovery was interrupted
}

// RecoveredFrom reports whether the cluster had the given id before a forced recovery.
func (p RecoveryPlan) RecoveredFrom(cluster string) bool {
	return clusterid.Supersedes(p.Cluster, cluster)
}

// PlanRecovery describes a forced recovery from this broker, or returns an error if no recovery is possible.
func (b *Book) PlanRecovery() (RecoveryPlan, error) {
	p := b.current()
	switch {
	case p.Cluster == "":
		return RecoveryPlan{}, permanentError(CodeNotFound, "%s does not exist: this is not the data directory of a cluster member", b.path)
	case p.SupersededBy != "":
		return RecoveryPlan{}, fencedError(b.owner(), p.SupersededBy)
	case !p.Settled:
		return RecoveryPlan{}, permanentError(CodeRefused, "cannot recover from broker %s: it never received the catalog; choose another survivor", p.Node)
	}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(p.Brokers)), func(node string) bool { return node == p.Node })
	return RecoveryPlan{Cluster: p.Cluster, Survivor: p.Node, Fenced: others, InProgress: p.Recovering}, nil
}
