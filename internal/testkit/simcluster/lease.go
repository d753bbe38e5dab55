package simcluster

import (
	"time"

	"felix.dev/felix/broker"
)

// WithLongLease stands in for a paused process: the node still acts as a leader after the others have replaced it.
func WithLongLease(node string) func(*broker.Config) {
	return func(cfg *broker.Config) {
		if long := broker.Duration(time.Minute); cfg.NodeID == node {
			cfg.Cluster.Heartbeat, cfg.Cluster.Election, cfg.Cluster.Lease = long, long, long
		}
	}
}
