package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/internal/rules/clusterid"
)

// Recovery requests the forced recovery of a cluster from one surviving broker. The other brokers ignore the request,
// so all can have the same configuration. A recovery changes the cluster's id, so the request takes effect only once.
type Recovery struct {
	Cluster  string // id of the cluster that lost its majority
	Survivor string // node id of the broker to recover from
}

// Recovering reports whether a forced recovery of this broker has begun and not finished.
func (b *Book) Recovering() bool { return b.current().Recovering }

// beginRecovery records a requested recovery and the new cluster id in one atomic write. From then on every start
// resumes the recovery, even without the request. beginRecovery runs before the peer transport accepts connections, so
// no old member can connect under the previous cluster id.
func (c *Cluster) beginRecovery() error {
	r, stored := c.cfg.Recover, c.cfg.Book.current()
	switch {
	case r == nil || r.Survivor != c.cfg.Self.Node || stored.Recovering || clusterid.Supersedes(stored.Cluster, r.Cluster):
		return nil
	case stored.Cluster == "": // the survivor's volume was replaced, or the wrong broker was named
		c.cfg.Log.Warn("this broker is named as the survivor of a forced recovery but has no data; it can only join a running cluster")
		return nil
	case stored.Cluster != r.Cluster:
		return permanentError(CodeForeign, "cannot recover cluster %q: the data directory belongs to cluster %s", r.Cluster, stored.Cluster)
	}
	running, other := c.surveyPeers(c.ctx)
	if c.cfg.Book.current().SupersededBy != "" {
		return nil // this broker is fenced; Start returns the error
	}
	if _, err := c.cfg.Book.PlanRecovery(); err != nil {
		return err
	}
	if other != "" {
		return permanentError(CodeRefused, "cannot recover from broker %s while broker %s is recovering the cluster. Nothing was changed", r.Survivor, other)
	}
	if len(running) > 0 {
		return permanentError(CodeRefused, "cannot recover from broker %s while other members are running (%s): "+
			"start it normally if they form a majority with it, or stop them first. Nothing was changed", r.Survivor, strings.Join(running, ", "))
	}
	if err := c.Err(); err != nil {
		return err
	}
	id := clusterid.Successor(stored.Cluster)
	c.cfg.Log.Warn("starting a forced recovery; changes that this broker did not receive are lost", "from", stored.Cluster, "cluster", id)
	return c.cfg.Book.update(func(p *bookState) { p.Cluster, p.Recovering = id, true })
}

// checkSoleRecovery returns an error if both this broker and another are recovering the cluster. Each survivor responds
// to handshakes before it makes this check, so at least one of two that began simultaneously finds the other.
func (c *Cluster) checkSoleRecovery(ctx context.Context) error {
	if !c.cfg.Book.Recovering() {
		return nil
	}
	if _, other := c.surveyPeers(ctx); other != "" {
		return permanentError(CodeRefused, "cannot recover from broker %s, because broker %s is also recovering the cluster: "+
			"continue with only one of them", c.cfg.Self.Node, other)
	}
	return c.Err()
}

// recoverCatalog makes the survivor the only broker in the catalog.
func (c *Cluster) recoverCatalog(ctx context.Context) error {
	if c.cfg.ResumeOffset == nil {
		return errors.New("a forced recovery requires Config.ResumeOffset")
	}
	if !c.cfg.Capabilities.Enabled(capability.ForcedRecovery) { // finalizing is safe, because no other broker remains
		if err := c.storeFinalized(capability.Implicit); err != nil {
			return err
		}
	}
	r, err := c.proposeWithRetry(ctx, catalog.RecoverCluster{Cluster: c.cfg.Book.Cluster(), Survivor: c.cfg.Self.Node, Resume: c.cfg.ResumeOffset(0)})
	if err := cmp.Or(err, r.Err); err != nil {
		return fmt.Errorf("recover the catalog: %w", err)
	}
	return nil
}

// FinishRecovery completes a forced recovery after Start, and does nothing if no recovery is in progress. It waits
// until this broker has taken over every group and calls skipOffsets, which must move every shard past the offsets that
// may have been lost. Until FinishRecovery returns, other brokers cannot join and the caller must not accept publishes.
// Set peer.Config.Recovering to Book.Recovering, so that no old member is fenced before then.
func (c *Cluster) FinishRecovery(ctx context.Context, skipOffsets func(context.Context) error) error {
	if !c.cfg.Book.Recovering() {
		return nil
	}
	for slices.ContainsFunc(c.State().Groups(), func(g catalog.Group) bool { return len(g.Members) == 0 }) {
		if err := cmp.Or(c.waitRetry(ctx), c.Err()); err != nil {
			return fmt.Errorf("cluster: forced recovery: take over the groups: %w", err)
		}
	}
	if err := skipOffsets(ctx); err != nil {
		return fmt.Errorf("cluster: forced recovery: %w", err)
	}
	if err := c.cfg.Book.update(func(p *bookState) { p.Recovering = false }); err != nil {
		return err
	}
	c.cfg.Log.Warn("finished the forced recovery; data is not replicated until other brokers join", "cluster", c.cfg.Book.Cluster())
	return nil
}
