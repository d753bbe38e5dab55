package broker

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
)

// relayAPI shows a relay to whoever looks after it, as a cluster of one in which there is
// nothing to decide: relays know nothing of each other, and each is asked by itself.
type relayAPI struct{ b *Broker }

var _ admin.Cluster = relayAPI{}

// ClusterStatus shows the relay.
func (a relayAPI) ClusterStatus(context.Context) (admin.ClusterStatus, error) {
	cfg := &a.b.cfg
	self := admin.ClusterBroker{
		Node: cfg.NodeID, Client: cfg.Advertise, Version: cfg.Version, Joined: a.b.nodeInfo.started, Heard: time.Now().UTC(), Up: true, CanStop: true,
		InSync: true,
	}
	var nodeInfo admin.BrokerFacts
	if err := json.Unmarshal(a.b.nodeInfo.encoded(), &nodeInfo); err == nil {
		self.Facts, self.InSync = &nodeInfo, nodeInfo.Ready
	}
	if trouble := a.b.relayed.check().Message; trouble != "" {
		self.Because = []string{"upstream: " + strings.TrimSpace(trouble)}
	}
	return admin.ClusterStatus{Asked: cfg.NodeID, Brokers: []admin.ClusterBroker{self}, Groups: []admin.ClusterGroup{}}, nil
}

func (relayAPI) refusal() error {
	return &admin.Error{
		Code: admin.CodeRefused, Retry: admin.RetryFatal,
		Message: "this is a relay: cluster operations are not supported",
	}
}

// SetDraining is refused: a relay that is stopped sends its readers to others by itself.
func (a relayAPI) SetDraining(context.Context, string, bool) error { return a.refusal() }

// RemoveBroker is refused.
func (a relayAPI) RemoveBroker(context.Context, string, bool) error { return a.refusal() }

// MoveReplica is refused.
func (a relayAPI) MoveReplica(context.Context, uint32, string, string) error { return a.refusal() }

// TransferLeader is refused.
func (a relayAPI) TransferLeader(context.Context, uint32, string) error { return a.refusal() }

// BalanceLeaders is refused.
func (a relayAPI) BalanceLeaders(context.Context) error { return a.refusal() }

// SetCluster is refused.
func (a relayAPI) SetCluster(context.Context, admin.ClusterChange) error { return a.refusal() }
