package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/quorum"
)

// onHello returns this broker's identity. It also responds before the broker has joined a cluster.
func (c *Cluster) onHello(context.Context, string, json.RawMessage) (any, error) {
	cluster := c.cfg.Book.Cluster()
	return helloAnswer{
		Node: c.cfg.Self.Node, Instance: c.cfg.Self.Instance, Cluster: cluster, Founds: c.cfg.Found && cluster == "",
		AwaitsRecovery: c.awaitsRecovery(),
	}, nil
}

// onJoin registers a broker, or forwards the request to the metadata leader.
func (c *Cluster) onJoin(ctx context.Context, from string, body json.RawMessage) (any, error) {
	var req joinRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, refuse(CodeInvalid, "join: %v", err)
	}
	if !req.Passed && req.Broker.NodeID != from {
		return nil, refuse(CodeInvalid, "join: peer %s tried to register as %s", from, req.Broker.NodeID)
	}
	meta := c.meta.Load()
	if meta == nil {
		return nil, later(CodeNoLeader, "broker %s has not joined a cluster yet", c.cfg.Self.Node)
	}
	// Record the broker's new address now. The catalog change that stores it may need this broker's vote.
	if b, ok := c.State().Broker(from); !req.Passed && ok && b.Instance == req.Broker.Instance {
		c.cfg.Book.hear(map[string]reportedPosition{from: {position{Instance: req.Broker.Instance, Peer: req.Broker.Peer}, req.Since}})
		c.around.follow()
	}
	if meta.State().Leading {
		return c.admit(ctx, req)
	}
	leader, ok := c.metadataLeader()
	if !ok || req.Passed || leader == c.cfg.Self.Node {
		return nil, later(CodeNoLeader, "%s", c.noLeaderReason())
	}
	req.Passed = true
	var answer joinAnswer
	err := c.cfg.Peer.Call(ctx, leader, methodJoin, req, &answer)
	return answer, incoming(err)
}

// admit registers a broker. It runs on the metadata leader.
//
// A broker that has data of this cluster but is not registered was removed, and is rejected. A broker without
// data whose node id is registered has lost its volume. It replaces the registered instance, unless that
// instance is still running.
func (c *Cluster) admit(ctx context.Context, req joinRequest) (joinAnswer, error) {
	if err := c.metadataReady(ctx); err != nil {
		return joinAnswer{}, err
	}
	st := c.State()
	self := serverOf(req.Broker)
	have, known := st.Broker(self.Node)
	switch {
	case c.cfg.Book.Recovering() && self != c.cfg.Self:
		return joinAnswer{}, later(CodeBusy, "broker %s is still recovering the cluster", c.cfg.Self.Node)
	case st.Cluster() == "":
		return joinAnswer{}, later(CodeBusy, "broker %s is still bootstrapping the cluster", c.cfg.Self.Node)
	case req.Protocol != protocol:
		return joinAnswer{}, refuse(CodeVersion, "broker %s uses peer protocol version %d, but this cluster uses version %d", self.Node, req.Protocol, protocol)
	case req.Cluster != "" && req.Cluster != st.Cluster():
		return joinAnswer{}, refuse(CodeForeign, "the data of broker %s belongs to cluster %s, but this is cluster %s: "+
			"correct the join addresses, or start the broker with an empty data directory", self, req.Cluster, st.Cluster())
	case st.WasRemoved(self.Node, self.Instance), req.Cluster != "" && (!known || have.Instance != self.Instance):
		return joinAnswer{}, removedError(st, self)
	}
	cmd := catalog.RegisterBroker{Broker: req.Broker}
	if known && have.Instance != self.Instance {
		if err := c.mayReplace(ctx, have, req.Broker); err != nil {
			return joinAnswer{}, err
		}
		cmd.Replaces = have.Instance
	}
	if err := c.admitVersion(ctx, req); err != nil {
		return joinAnswer{}, err
	}
	r, err := c.Propose(ctx, cmd)
	switch {
	case err != nil:
		return joinAnswer{}, err
	case errors.Is(r.Err, catalog.ErrRemoved):
		return joinAnswer{}, removedError(c.State(), self)
	case errors.Is(r.Err, catalog.ErrImporting), errors.Is(r.Err, catalog.ErrNodeTaken):
		return joinAnswer{}, later(CodeBusy, "%v", r.Err) // both conditions are transient
	case r.Err != nil:
		return joinAnswer{}, refuse(CodeRefused, "%v", r.Err)
	}
	if r.Changed {
		c.cfg.Log.Info("registered a broker", "broker", self.String(), "address", req.Broker.Peer, "replaces", cmd.Replaces)
	}
	index, _ := c.machine.progress()
	return joinAnswer{Cluster: st.Cluster(), Index: index, Brokers: positions(c.State()), Finalized: c.cfg.Capabilities.Finalized()}, nil
}

// checkReplaceable returns an error if the registered instance of a node id is still running.
func (c *Cluster) mayReplace(ctx context.Context, have, comes catalog.Broker) error {
	if have.NodeID == c.cfg.Self.Node {
		return takenError(have, comes)
	}
	a, err := c.hello(ctx, have.Peer)
	if err == nil && a.Node == have.NodeID && a.Instance == have.Instance {
		return takenError(have, comes)
	}
	return nil // the address is unreachable or belongs to another instance
}

func takenError(have, comes catalog.Broker) error {
	return refuse(CodeTaken, "broker %s is already running at %s with a different data directory (%s): "+
		"change the node id of the broker at %s, or stop the running broker first",
		have.NodeID, have.Peer, have.Instance, comes.Peer)
}

// metadataReady waits until this broker, as the metadata leader, has applied all entries of earlier terms.
func (c *Cluster) metadataReady(ctx context.Context) error {
	meta := c.meta.Load()
	if meta == nil {
		return later(CodeNoLeader, "broker %s has not joined yet", c.cfg.Self.Node)
	}
	st := meta.State()
	if !st.Leading {
		return later(CodeNoLeader, "%s", c.noLeaderReason())
	}
	if c.readyTerm.Load() == st.Term {
		return nil
	}
	if err := meta.Ready(ctx); err != nil {
		return later(CodeNoLeader, "broker %s is not ready to lead the metadata group yet: %v", c.cfg.Self.Node, err)
	}
	c.readyTerm.Store(st.Term)
	return nil
}

// noLeaderReason explains why this broker knows no reachable metadata leader. It returns "" if it knows one.
func (c *Cluster) noLeaderReason() string {
	meta := c.meta.Load()
	if meta == nil {
		return "this broker has not joined the cluster yet"
	}
	if st := meta.State(); st.Leading || st.LeaderKnown && c.around.answers(st.Leader.Node) {
		return ""
	}
	return describeMinority(c.State(), c.cfg.Self.Node, c.around.lastReports())
}

// describeMinority lists the unreachable voters if the metadata group lacks a majority. Otherwise it reports
// an election.
func describeMinority(st *catalog.State, self string, lastReports map[string]lastReport) string {
	g, _ := st.Group(catalog.MetadataGroup)
	var missing []string
	voters := 0
	for _, m := range g.Members {
		if !m.Voter {
			continue
		}
		voters++
		if w := lastReports[m.Node]; m.Node != self && (w.failed != "" || w.at.IsZero() || w.report.Instance != m.Instance) {
			missing = append(missing, m.Node)
		}
	}
	need := voters/2 + 1
	if there := voters - len(missing); there < need {
		return fmt.Sprintf("the metadata group has no majority as seen from broker %s: %d of %d voters are reachable and %d are required, missing: %s",
			self, there, voters, need, strings.Join(missing, ", "))
	}
	return "the metadata group is electing a leader"
}

func serverOf(b catalog.Broker) quorum.Server {
	return quorum.Server{Node: b.NodeID, Instance: b.Instance}
}
