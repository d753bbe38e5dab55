package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/internal/rules/problem"
)

// onHello returns this broker's identity, even if this broker has not joined a cluster yet.
func (c *Cluster) onHello(context.Context, string, json.RawMessage) (any, error) {
	cluster := c.cfg.Book.Cluster()
	return helloResponse{
		Node: c.cfg.Self.Node, Instance: c.cfg.Self.Instance, Cluster: cluster, Bootstraps: c.cfg.Found && cluster == "",
		AwaitsRecovery: c.awaitsRecovery(),
	}, nil
}

// onJoin registers a broker, or forwards the request to the metadata leader.
func (c *Cluster) onJoin(ctx context.Context, from string, body json.RawMessage) (any, error) {
	var req joinRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, permanentError(CodeInvalid, "join: %v", err)
	}
	if !req.Forwarded && req.Broker.NodeID != from {
		return nil, permanentError(CodeInvalid, "join: peer %s tried to register as %s", from, req.Broker.NodeID)
	}
	meta := c.meta.Load()
	if meta == nil {
		return nil, retryableError(CodeNoLeader, "broker %s has not joined a cluster yet", c.cfg.Self.Node)
	}
	// Record a restarted member's address now, because committing that address to the catalog may need its vote.
	if b, ok := c.State().Broker(from); !req.Forwarded && ok && b.Instance == req.Broker.Instance {
		c.cfg.Book.mergeReported(map[string]reportedAddress{from: {peerAddress{Instance: req.Broker.Instance, Peer: req.Broker.Peer}, req.Since}})
		c.peers.syncPollers()
	}
	if meta.State().Leading {
		return c.admitBroker(ctx, req)
	}
	leader, ok := c.metadataLeader()
	if !ok || req.Forwarded || leader == c.cfg.Self.Node {
		return nil, retryableError(CodeNoLeader, "%s", c.noLeaderReason())
	}
	req.Forwarded = true
	var resp joinResponse
	err := c.cfg.Peer.Call(ctx, leader, methodJoin, req, &resp)
	return resp, fromPeerError(err)
}

// admitBroker registers a broker. It runs on the metadata leader.
//
// A broker that has data of this cluster but is not registered was removed, and is rejected. A broker without data
// whose node id is registered has lost its volume. Such a broker replaces the registered instance, unless that instance
// is still running.
func (c *Cluster) admitBroker(ctx context.Context, req joinRequest) (joinResponse, error) {
	if err := c.confirmCatalog(ctx); err != nil {
		return joinResponse{}, err
	}
	st := c.State()
	self := serverOf(req.Broker)
	registered, known := st.Broker(self.Node)
	switch {
	case c.cfg.Book.Recovering() && self != c.cfg.Self:
		return joinResponse{}, retryableError(CodeBusy, "broker %s is still recovering the cluster", c.cfg.Self.Node)
	case st.Cluster() == "":
		return joinResponse{}, retryableError(CodeBusy, "broker %s is still bootstrapping the cluster", c.cfg.Self.Node)
	case req.Protocol != protocolVersion:
		return joinResponse{}, permanentError(CodeVersion, "broker %s uses peer protocol version %d, but this cluster uses version %d", self.Node, req.Protocol, protocolVersion)
	case req.Cluster != "" && req.Cluster != st.Cluster():
		return joinResponse{}, permanentError(CodeForeign, "the data of broker %s belongs to cluster %s, but this is cluster %s: %s",
			self, req.Cluster, st.Cluster(), foreignAdvice)
	case st.WasRemoved(self.Node, self.Instance), req.Cluster != "" && (!known || registered.Instance != self.Instance):
		return joinResponse{}, removedOrReplacedError(st, self)
	}
	cmd := catalog.RegisterBroker{Broker: req.Broker}
	if known && registered.Instance != self.Instance {
		if err := c.checkReplaceable(ctx, registered, req.Broker); err != nil {
			return joinResponse{}, err
		}
		cmd.Replaces = registered.Instance
	}
	if err := c.admitVersion(ctx, req); err != nil {
		return joinResponse{}, err
	}
	r, err := c.Propose(ctx, cmd)
	switch {
	case err != nil:
		return joinResponse{}, err
	case errors.Is(r.Err, catalog.ErrRemoved):
		return joinResponse{}, removedOrReplacedError(c.State(), self)
	case errors.Is(r.Err, catalog.ErrImporting), errors.Is(r.Err, catalog.ErrNodeTaken):
		return joinResponse{}, retryableError(CodeBusy, "%v", r.Err) // both conditions are transient
	case r.Err != nil:
		return joinResponse{}, permanentError(CodeRefused, "%v", r.Err)
	}
	switch {
	case cmd.Replaces != "":
		c.cfg.Log.Warn("a broker has joined with a new data directory; its Durable shards are unavailable unless the previous directory returns",
			"broker", self.String(), "address", req.Broker.Peer, "replaces", cmd.Replaces)
	case r.Changed:
		c.cfg.Log.Info("registered a broker", "broker", self.String(), "address", req.Broker.Peer)
	}
	index, _ := c.machine.appliedIndex()
	return joinResponse{
		Cluster: st.Cluster(), Index: index, Brokers: peerAddresses(c.State()), Finalized: c.cfg.Capabilities.Finalized(), Replaced: cmd.Replaces,
	}, nil
}

// replaceAfterExchanges is the number of status exchange intervals for which a broker must be unreachable before a new
// instance at another address may take over its node id.
const replaceAfterExchanges = 6

// checkReplaceable returns an error if the registered instance of a node id may still be running. Replacing an instance
// abandons that instance's Durable shards, so one failed request is not enough to treat it as down.
func (c *Cluster) checkReplaceable(ctx context.Context, registered, joining catalog.Broker) error {
	if registered.NodeID == c.cfg.Self.Node {
		return nodeTakenError(registered, joining)
	}
	a, err := c.sendHello(ctx, registered.Peer)
	if err == nil && a.Node == registered.NodeID && a.Instance == registered.Instance {
		return nodeTakenError(registered, joining)
	}
	wait := replaceAfterExchanges * c.cfg.Timings.Exchange
	if err != nil && joining.Peer != registered.Peer && c.peers.reportedRecentlyOrIsNew(serverOf(registered), wait) {
		return retryableError(CodeBusy, "broker %s is registered at %s with a different data directory, and is replaced once it has been unreachable for %v",
			registered.NodeID, registered.Peer, wait)
	}
	return nil
}

func nodeTakenError(registered, joining catalog.Broker) error {
	return permanentError(CodeTaken, "broker %s is already running at %s with a different data directory (%s): "+
		"change the node id of the broker at %s, or stop the running broker first",
		registered.NodeID, registered.Peer, registered.Instance, joining.Peer)
}

// awaitMetadataReady waits until this broker, as the metadata leader, has applied all entries that it knows to be
// committed, including those of earlier terms. It returns the term, which may have ended without this broker's knowledge.
func (c *Cluster) awaitMetadataReady(ctx context.Context) (term uint64, _ error) {
	meta := c.meta.Load()
	if meta == nil {
		return 0, retryableError(CodeNoLeader, "broker %s has not joined yet", c.cfg.Self.Node)
	}
	st := meta.State()
	if !st.Leading {
		return 0, retryableError(CodeNoLeader, "%s", c.noLeaderReason())
	}
	if c.readyTerm.Load() == st.Term && st.Applied >= st.Commit {
		return st.Term, nil
	}
	if err := meta.Ready(ctx); err != nil {
		return 0, retryableError(CodeNoLeader, "broker %s is not ready to lead the metadata group yet: %v", c.cfg.Self.Node, err)
	}
	c.readyTerm.Store(st.Term)
	return st.Term, nil
}

// confirmCatalog returns nil if this broker leads the metadata group and its catalog includes every change committed
// before the call. A majority must confirm the term, because a paused or partitioned leader may have been replaced.
func (c *Cluster) confirmCatalog(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timings.Change)
	defer cancel()
	term, err := c.awaitMetadataReady(ctx)
	if err != nil {
		return err
	}
	if err := c.meta.Load().ConfirmLeader(ctx, term); err != nil {
		return retryableError(CodeNoLeader, "broker %s cannot confirm that it still leads the metadata group: %v", c.cfg.Self.Node, err)
	}
	return nil
}

// noLeaderReason explains why this broker knows no reachable metadata leader. It returns "" if there is such a leader.
func (c *Cluster) noLeaderReason() string {
	meta := c.meta.Load()
	if meta == nil {
		return "this broker has not joined the cluster yet"
	}
	if st := meta.State(); st.Leading || st.LeaderKnown && c.peers.presumedReachable(st.Leader.Node) {
		return ""
	}
	st := c.State()
	if _, loaded := st.Group(catalog.MetadataGroup); !loaded {
		members, _ := meta.Members() // without them, the message omits the voters
		return describeMissingCatalog(c.cfg.Self.Node, members)
	}
	return describeMinority(st, c.cfg.Self.Node, c.peers.lastReports())
}

// describeMissingCatalog returns the message for a member that has no catalog, because it applies its log only once a
// leader has confirmed it. members is the metadata group's Raft configuration.
func describeMissingCatalog(self string, members []quorum.Member) string {
	message := fmt.Sprintf("%s as seen from broker %s, which has reached no leader since it started", problem.NoMetadataMajority, self)
	var voters []string
	for _, m := range members {
		if m.Voter {
			voters = append(voters, m.Node)
		}
	}
	if len(voters) == 0 {
		return message
	}
	slices.Sort(voters)
	return message + "; the voters are " + strings.Join(voters, ", ")
}

// describeMinority returns a message that lists the unreachable voters if the metadata group lacks a majority.
// Otherwise the message states that an election is in progress.
func describeMinority(st *catalog.State, self string, lastReports map[string]lastReport) string {
	g, _ := st.Group(catalog.MetadataGroup)
	var missing []string
	voters := 0
	for _, m := range g.Members {
		if !m.Voter {
			continue
		}
		voters++
		if w := lastReports[m.Node]; m.Node != self && (w.failure != "" || w.receivedAt.IsZero() || w.report.Instance != m.Instance) {
			missing = append(missing, m.Node)
		}
	}
	need := voters/2 + 1
	if reachable := voters - len(missing); reachable < need {
		return fmt.Sprintf("%s as seen from broker %s: %d of %d voters are reachable and %d are required, missing: %s",
			problem.NoMetadataMajority, self, reachable, voters, need, strings.Join(missing, ", "))
	}
	return "the metadata group is electing a leader"
}

func serverOf(b catalog.Broker) quorum.Server {
	return quorum.Server{Node: b.NodeID, Instance: b.Instance}
}
