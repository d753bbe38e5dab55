package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/internal/rules/clusterid"
)

// surveyPeers contacts every known peer address once and returns the other brokers that are running as members of this
// cluster, and another broker that is recovering it, if any. If a response shows that the cluster was recovered without
// this broker, fenceIfSuperseded stops this broker.
func (c *Cluster) surveyPeers(ctx context.Context) (running []string, survivor string) {
	addrs := slices.Clone(c.cfg.Join)
	for _, p := range c.cfg.Book.current().Brokers {
		addrs = append(addrs, p.Peer)
	}
	slices.Sort(addrs)
	addrs = slices.DeleteFunc(slices.Compact(addrs), func(addr string) bool { return addr == c.cfg.Broker.Peer })
	running = make([]string, len(addrs))
	survivors := make([]string, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			a, err := c.sendHello(ctx, addr)
			c.fenceIfSuperseded(err)
			survivors[i] = c.otherSurvivor(err)
			if err == nil && a.Cluster == c.cfg.Book.Cluster() && a.Instance != c.cfg.Self.Instance && !a.AwaitsRecovery {
				running[i] = a.Node
			}
		})
	}
	wg.Wait()
	slices.Sort(running)
	return slices.DeleteFunc(slices.Compact(running), func(node string) bool { return node == "" }), cmp.Or(survivors...)
}

// supersedingRefusal returns err if it is a refusal for the given reason by a broker whose recovery excludes this
// broker. Otherwise it returns nil.
func (c *Cluster) supersedingRefusal(err error, reason peer.Reason) *peer.RefusedError {
	refused, ok := errors.AsType[*peer.RefusedError](err)
	if !ok || refused.Reason != reason {
		return nil
	}
	stored := c.cfg.Book.current()
	if clusterid.Supersedes(refused.Cluster, stored.Cluster) || stored.Recovering && clusterid.Siblings(refused.Cluster, stored.Cluster) {
		return refused
	}
	return nil
}

// otherSurvivor returns the broker that err shows to be recovering this cluster, or "" if there is none.
func (c *Cluster) otherSurvivor(err error) string {
	if refused := c.supersedingRefusal(err, peer.RefusedRecovering); refused != nil {
		return refused.Node
	}
	return ""
}

// stopIfRecovering stops a serving member if err shows a recovery in progress, which would discard its writes. The
// member is not fenced, so it remains a possible survivor.
func (c *Cluster) stopIfRecovering(err error) {
	if survivor := c.otherSurvivor(err); survivor != "" && c.caughtUp.Load() && !c.cfg.Book.Recovering() {
		c.fail(permanentError(CodeRefused, "broker %s stopped because broker %s is recovering the cluster. "+
			"To keep the old cluster, stop broker %[2]s before it finishes, and start this broker again", c.cfg.Self.Node, survivor))
	}
}

// fenceIfSuperseded stops this broker if err is a refusal by a cluster that was recovered without this broker. The
// fence is persisted, so that old members cannot form a majority while the recovered cluster is down.
func (c *Cluster) fenceIfSuperseded(err error) {
	refused := c.supersedingRefusal(err, peer.RefusedCluster)
	if refused == nil {
		return
	}
	if err := c.cfg.Book.update(func(p *bookState) { p.SupersededBy = refused.Cluster }); err != nil {
		c.cfg.Log.Error("failed to record that this broker is fenced", "error", err)
	}
	c.stopWith(fencedError(c.cfg.Self, refused.Cluster)) // a failure even during a drain: records may need exporting
}

func fencedError(self quorum.Server, successor string) error {
	return permanentError(CodeRemoved, "broker %s is fenced: its cluster was recovered without this data directory and is now %s. "+
		"Keep this directory: 'felix export' can read the records that the recovered cluster lacks. "+
		"Start the broker with cluster.rejoin, which quarantines the data, or with another, empty data directory", self, successor)
}

// awaitsRecovery reports whether this broker's cluster is to be recovered from another broker. That includes a broker
// whose own recovery of the cluster did not finish.
func (c *Cluster) awaitsRecovery() bool {
	r, stored := c.cfg.Recover, c.cfg.Book.current()
	if r == nil || r.Survivor == c.cfg.Self.Node {
		return false
	}
	return r.Cluster == stored.Cluster || stored.Recovering && clusterid.Follows(stored.Cluster, r.Cluster)
}

// AbandonedRecovery reports whether this broker began a recovery, but its configuration now names another survivor.
func (c *Cluster) AbandonedRecovery() bool { return c.cfg.Book.Recovering() && c.awaitsRecovery() }

// checkFence returns an error if this broker is fenced and must not open its Raft groups. If another broker is to
// recover the cluster, checkFence blocks until that recovery has finished. Naming the wrong survivor therefore
// fences nothing.
func (c *Cluster) checkFence(ctx context.Context) error {
	if successor := c.cfg.Book.current().SupersededBy; successor != "" {
		return fencedError(c.cfg.Self, successor)
	}
	if c.awaitsRecovery() {
		return c.awaitFence(ctx, c.cfg.Recover.Survivor)
	}
	return c.Err()
}

// awaitFence blocks until this broker is fenced or ctx ends, and returns the cause. It continues to wait if the survivor
// becomes unreachable, because 'felix cluster recover' exits when it has finished.
func (c *Cluster) awaitFence(ctx context.Context, survivor string) error {
	for logged := (time.Time{}); c.Err() == nil; {
		if time.Since(logged) > waitLogInterval {
			logged = time.Now()
			c.cfg.Log.Warn("waiting for the forced recovery of the cluster", "survivor", survivor)
		}
		c.surveyPeers(ctx)
		if err := c.waitRetry(ctx); err != nil {
			return fmt.Errorf("wait for broker %s to recover the cluster: %w", survivor, err)
		}
	}
	return c.Err()
}
