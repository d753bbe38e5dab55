package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/peer"
	"felix.dev/felix/internal/base/sleep"
)

// register records this broker's instance and addresses in the catalog. It retries through all known peers
// until one reaches the metadata leader, and returns a catalog index that includes the registration.
func (c *Cluster) register(ctx context.Context) (uint64, error) {
	began := time.Now()
	lastLogged := began
	for {
		index, failures, err := c.registerOnce(ctx)
		// Another cluster's broker may respond at a join address. Keep retrying for Timings.Propose before treating
		// that as fatal, because a member of this cluster may still respond.
		early := errors.Is(err, ErrForeign) && time.Since(began) < c.cfg.Timings.Propose
		if err == nil || isPermanent(err) && !early {
			c.admitted.Store(err == nil)
			return index, err
		}
		if time.Since(lastLogged) > waitLogInterval {
			lastLogged = time.Now()
			c.logJoinFailure(strings.Join(failures, "; "))
		}
		if err := sleep.For(ctx, c.retryDelaySince(began)); err != nil {
			return 0, fmt.Errorf("no broker accepted the join request: %s: %w", strings.Join(failures, "; "), err)
		}
	}
}

// logJoinFailure warns if the directory is new. Without a majority, the cluster cannot report that it replaces another directory.
func (c *Cluster) logJoinFailure(tried string) {
	if c.cfg.Book.Cluster() != "" {
		c.cfg.Log.Info("failed to join the cluster; retrying", "tried", tried)
		return
	}
	c.cfg.Log.Warn("failed to join the cluster with a new data directory; retrying. If this broker has run before, a mount may be missing: "+
		"stop the broker and start it on its previous directory", "tried", tried)
}

// registerOnce sends one join request to each known peer and join address, until one succeeds or fails permanently.
func (c *Cluster) registerOnce(ctx context.Context) (index uint64, failures []string, err error) {
	req := joinRequest{Protocol: protocolVersion, Broker: c.cfg.Broker, Since: c.startID, Cluster: c.cfg.Book.Cluster(), Supported: c.cfg.Capabilities.Supported()}
	try := func(target string, send func(ctx context.Context, resp *joinResponse) error) error {
		ctx, cancel := context.WithTimeout(ctx, c.cfg.Timings.Change)
		defer cancel()
		var resp joinResponse
		err := withRejoinAdvice(send(ctx, &resp))
		if err == nil {
			index, err = c.applyJoinResponse(resp)
		}
		if err != nil {
			failures = append(failures, fmt.Sprintf("%s: %v", target, err))
		}
		return err
	}
	var foreign error
	err = retryableError(CodeNoLeader, "no peer address is known")
	if meta := c.meta.Load(); meta != nil && meta.State().Leading {
		if err = try("this broker", func(ctx context.Context, a *joinResponse) (err error) {
			*a, err = c.admitBroker(ctx, req)
			return err
		}); err == nil || isPermanent(err) {
			return index, failures, err
		}
	}
	for _, node := range c.orderJoinCandidates(c.cfg.Book.nodes()) {
		err = try(node, func(ctx context.Context, a *joinResponse) error {
			return fromPeerError(c.cfg.Peer.Call(ctx, node, methodJoin, req, a))
		})
		if err == nil || isPermanent(err) {
			return index, failures, err
		}
	}
	for _, addr := range c.cfg.Join {
		c.exchangeWithAddr(ctx, addr)
		err = try(addr, func(ctx context.Context, a *joinResponse) error {
			err := c.cfg.Peer.CallAddr(ctx, addr, methodJoin, req, a)
			c.fenceIfSuperseded(err)
			return foreignSeedError(addr, fromPeerError(err))
		})
		switch {
		case errors.Is(err, ErrForeign):
			foreign = err // a later address may belong to the right cluster
		case err == nil || isPermanent(err):
			return index, failures, err
		}
	}
	if foreign != nil {
		err = foreign
	}
	return 0, failures, err
}

// stopIfRemoved sends a join request, and stops this broker if the response shows that it was removed.
func (c *Cluster) stopIfRemoved(ctx context.Context) {
	_, failures, err := c.registerOnce(ctx)
	switch {
	case errors.Is(err, ErrRemoved):
		c.fail(err)
	case isPermanent(err):
		c.cfg.Log.Error("the other brokers do not recognize this broker as a member", "error", err, "tried", failures)
	}
}

// exchangeWithAddr exchanges status reports with the broker at addr. The reports contain peer addresses, so members can
// find each other even after all of their addresses have changed.
func (c *Cluster) exchangeWithAddr(ctx context.Context, addr string) {
	if c.cfg.Book.Cluster() == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timings.Call)
	defer cancel()
	var resp report
	// An error is ignored, because the join request that follows reports it.
	if c.cfg.Peer.CallAddr(ctx, addr, methodExchange, c.buildReport(), &resp) == nil {
		c.peers.recordReport(&resp)
	}
}

// orderJoinCandidates removes this broker from nodes, and sorts the metadata leader first and unreachable
// brokers last.
func (c *Cluster) orderJoinCandidates(nodes []string) []string {
	leader, _ := c.metadataLeader()
	nodes = slices.DeleteFunc(nodes, func(n string) bool { return n == c.cfg.Self.Node })
	rank := func(node string) int {
		return boolToInt(node != leader) + 2*boolToInt(!c.peers.presumedReachable(node))
	}
	slices.SortStableFunc(nodes, func(a, b string) int { return rank(a) - rank(b) })
	return nodes
}

// foreignSeedError returns ErrForeign if err shows that a join address belongs to another cluster, and otherwise
// returns err. Do not use it for stored peer addresses, which another cluster may legitimately have reused.
func foreignSeedError(addr string, err error) error {
	refused, ok := errors.AsType[*peer.RefusedError](err)
	if !ok || refused.Reason != peer.RefusedCluster {
		return err
	}
	return permanentError(CodeForeign, "the broker at %s belongs to cluster %s, but this broker's data belongs to a different cluster: %s",
		addr, refused.Cluster, foreignAdvice)
}

// applyJoinResponse stores the cluster id, finalized version and peer addresses from a successful join.
func (c *Cluster) applyJoinResponse(a joinResponse) (uint64, error) {
	book := c.cfg.Book
	if stored := book.Cluster(); stored != "" && stored != a.Cluster {
		return 0, permanentError(CodeForeign, "this broker's data belongs to cluster %s, but the brokers at the join addresses belong to %s: %s",
			stored, a.Cluster, foreignAdvice)
	}
	if book.Cluster() == "" {
		if err := book.setCluster(a.Cluster, c.cfg.Self, false); err != nil {
			return 0, err
		}
	}
	if a.Replaced != "" {
		c.cfg.Log.Warn("this broker has joined with a new data directory and replaced the previous one. If that was not intended, "+
			"as with a missing mount, stop the broker and start it on the previous directory itself, not on a snapshot", "instance", c.cfg.Self.Instance, "replaced", a.Replaced)
	}
	if err := c.storeFinalized(a.Finalized); err != nil {
		return 0, err
	}
	if err := book.updateFromCatalog(a.Brokers); err != nil {
		return 0, err
	}
	c.peers.syncPollers()
	return a.Index, nil
}
