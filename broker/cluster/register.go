package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/peer"
)

// register records this broker's instance and addresses in the catalog. It retries through all known peers
// until one reaches the metadata leader, and returns a catalog index that includes the registration.
func (c *Cluster) register(ctx context.Context) (uint64, error) {
	began := time.Now()
	said := began
	for {
		index, troubles, err := c.registerOnce(ctx)
		// A join address in another cluster is fatal only if no member of this cluster responds within
		// Timings.Propose.
		early := errors.Is(err, ErrForeign) && time.Since(began) < c.cfg.Timings.Propose
		if err == nil || final(err) && !early {
			return index, err
		}
		if time.Since(said) > sayAfter {
			said = time.Now()
			c.cfg.Log.Info("failed to join the cluster; retrying", "tried", strings.Join(troubles, "; "))
		}
		if err := sleepFor(ctx, c.retrySince(began)); err != nil {
			return 0, fmt.Errorf("no broker accepted the join request: %s: %w", strings.Join(troubles, "; "), err)
		}
	}
}

// registerOnce tries each known peer and join address once.
func (c *Cluster) registerOnce(ctx context.Context) (index uint64, troubles []string, err error) {
	req := joinRequest{Protocol: protocol, Broker: c.cfg.Broker, Since: c.since, Cluster: c.cfg.Book.Cluster(), Supported: c.cfg.Capabilities.Supported()}
	try := func(whom string, ask func(ctx context.Context, answer *joinAnswer) error) error {
		ctx, cancel := context.WithTimeout(ctx, c.cfg.Timings.Change)
		defer cancel()
		var answer joinAnswer
		err := ask(ctx, &answer)
		if err == nil {
			index, err = c.admitted(answer)
		}
		if err != nil {
			troubles = append(troubles, fmt.Sprintf("%s: %v", whom, err))
		}
		return err
	}
	var foreign error
	err = later(CodeNoLeader, "no peer address is known")
	if meta := c.meta.Load(); meta != nil && meta.State().Leading {
		if err = try("this broker", func(ctx context.Context, a *joinAnswer) (err error) {
			*a, err = c.admit(ctx, req)
			return err
		}); err == nil || final(err) {
			return index, troubles, err
		}
	}
	for _, node := range c.likelyFirst(c.cfg.Book.nodes()) {
		err = try(node, func(ctx context.Context, a *joinAnswer) error {
			return incoming(c.cfg.Peer.Call(ctx, node, methodJoin, req, a))
		})
		if err == nil || final(err) {
			return index, troubles, err
		}
	}
	for _, addr := range c.cfg.Join {
		c.greet(ctx, addr)
		err = try(addr, func(ctx context.Context, a *joinAnswer) error {
			err := c.cfg.Peer.CallAddr(ctx, addr, methodJoin, req, a)
			c.fenceIfSuperseded(err)
			return foreignSeed(addr, incoming(err))
		})
		switch {
		case errors.Is(err, ErrForeign):
			foreign = err // a later address may belong to the right cluster
		case err == nil || final(err):
			return index, troubles, err
		}
	}
	if foreign != nil {
		err = foreign
	}
	return 0, troubles, err
}

// exchangeWithAddr exchanges status reports with the broker at addr. This lets members find each other after
// all of their addresses have changed.
func (c *Cluster) greet(ctx context.Context, addr string) {
	if c.cfg.Book.Cluster() == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timings.Call)
	defer cancel()
	var answer report
	if c.cfg.Peer.CallAddr(ctx, addr, methodExchange, c.report(), &answer) == nil { // the join request that follows reports any error
		c.around.hear(&answer)
	}
}

// orderJoinCandidates removes this broker from nodes, and sorts the metadata leader first and unreachable
// brokers last.
func (c *Cluster) likelyFirst(nodes []string) []string {
	leader, _ := c.metadataLeader()
	nodes = slices.DeleteFunc(nodes, func(n string) bool { return n == c.cfg.Self.Node })
	rank := func(node string) int { return boolRank(node != leader) + 2*boolRank(!c.around.answers(node)) }
	slices.SortStableFunc(nodes, func(a, b string) int { return rank(a) - rank(b) })
	return nodes
}

// foreignSeedError returns ErrForeign if err shows that a join address belongs to another cluster, and
// otherwise err. It is not used for stored peer addresses, which another cluster may legitimately have reused.
func foreignSeed(addr string, err error) error {
	refused, ok := errors.AsType[*peer.RefusedError](err)
	if !ok || refused.Reason != peer.RefusedCluster {
		return err
	}
	return refuse(CodeForeign, "the broker at %s belongs to cluster %s, but this broker's data belongs to a different cluster: "+
		"correct the join addresses, or start with an empty data directory", addr, refused.Cluster)
}

// applyJoinResponse stores the cluster id, finalized version and peer addresses from a successful join.
func (c *Cluster) admitted(a joinAnswer) (uint64, error) {
	book := c.cfg.Book
	if have := book.Cluster(); have != "" && have != a.Cluster {
		return 0, refuse(CodeForeign, "this broker's data belongs to cluster %s, but the brokers at the join addresses belong to %s: "+
			"correct the join addresses, or start with an empty data directory", have, a.Cluster)
	}
	if book.Cluster() == "" {
		if err := book.enter(a.Cluster, c.cfg.Self, false); err != nil {
			return 0, err
		}
	}
	if err := c.storeFinalized(a.Finalized); err != nil {
		return 0, err
	}
	if err := book.record(a.Brokers); err != nil {
		return 0, err
	}
	c.around.follow()
	return a.Index, nil
}
