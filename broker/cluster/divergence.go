package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"time"

	"felix.dev/felix/broker/quorum"
)

// verifiedPollInterval is how often a starting broker checks whether its catalog is known to match the majority's.
const verifiedPollInterval = 20 * time.Millisecond

// DivergedReplica is a replica whose history conflicted with the majority's history.
type DivergedReplica struct {
	Node      string
	Group     uint32
	Directory string    // relative to the data directory; empty until the replica is quarantined
	Detected  time.Time // zero until the replica is quarantined
}

// onMetadataDiverged stops the broker when its metadata replica conflicts with the majority's history. All of the
// broker's state was derived from that replica's catalog and cannot be trusted.
func (c *Cluster) onMetadataDiverged() {
	c.finish(permanentError(CodeDiverged, "the catalog of broker %s diverged from the majority's: restart the broker to quarantine and rebuild it", c.cfg.Self.Node))
}

// awaitVerifiedCatalog waits until the metadata replica is known to share the majority's history. Reaching the leader's
// index is not enough, because the catalog may have been loaded from a diverged snapshot.
func (c *Cluster) awaitVerifiedCatalog(ctx context.Context) error {
	poll := time.NewTicker(verifiedPollInterval)
	defer poll.Stop()
	for c.meta.Load().State().Unverified {
		select {
		case <-poll.C:
		case <-ctx.Done():
			return fmt.Errorf("wait for the metadata leader to verify the catalog: %w", context.Cause(ctx))
		}
	}
	return nil
}

// closeDiverged closes a replica if it has diverged. The replica's data is quarantined when it is next opened.
func (r *replicaManager) closeDiverged(ctx context.Context, id uint32) error {
	if rep := (*r.open.Load())[id]; rep != nil && rep.group.State().Diverged {
		return r.closeReplica(ctx, rep)
	}
	return nil
}

// followsOrLeads reports whether the replica is the leader or follows one, and has not diverged.
func (r *replica) followsOrLeads() bool {
	s := r.group.State()
	return !s.Diverged && (s.Leading || s.LeaderKnown)
}

// quarantineIfDiverged quarantines a closed replica if it has committed entries that the group's leader lacks. It is
// called before an unassigned replica is deleted. It fails if no leader can supply the group's history, because the
// replica's records are then not known to exist elsewhere.
func (c *Cluster) quarantineIfDiverged(ctx context.Context, id uint32) error {
	if stored, err := c.cfg.Node.Stores(id); !stored {
		return err
	}
	leader, _, ok := c.Leader(id)
	if !ok || leader == c.cfg.Self.Node || !c.peers.presumedReachable(leader) {
		return errors.New("the group has no leader")
	}
	var history []byte
	if err := c.cfg.Peer.Call(ctx, leader, methodHistory, id, &history); err != nil {
		return fmt.Errorf("request the history from broker %s: %w", leader, err)
	}
	m, _, err := c.cfg.NewMachine(id)
	if err != nil {
		return err
	}
	err = c.cfg.Node.QuarantineIfDiverged(id, m, leader, history)
	if c.cfg.Stopped != nil {
		err = errors.Join(err, c.cfg.Stopped(ctx, id, false))
	}
	return err
}

// onHistory returns the history of a group that this broker leads. It first completes a Raft barrier, which proves that
// the history includes every committed entry.
func (c *Cluster) onHistory(ctx context.Context, _ string, body json.RawMessage) (any, error) {
	var id uint32
	if err := json.Unmarshal(body, &id); err != nil {
		return nil, permanentError(CodeInvalid, "history: %v", err)
	}
	g, open := c.Group(id)
	if !open {
		return nil, retryableError(CodeNoLeader, "broker %s does not lead group %d", c.cfg.Self.Node, id)
	}
	if err := g.Ready(ctx); err != nil {
		return nil, retryableError(CodeNoLeader, "group %d: %v", id, err)
	}
	return g.History(), nil
}

// yieldToCatalogTerm makes a leader step down if the catalog has a later term for the leader's group, and reports
// whether the catalog has such a term. If the group was rolled back and the catalog was not, the catalog would
// otherwise reject this leader's reports and route clients to a former leader.
func (c *Cluster) yieldToCatalogTerm(ctx context.Context, r *replica, term uint64) bool {
	g, ok := c.State().Group(r.id)
	if !ok || g.Term <= term {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timings.Change)
	defer cancel()
	if err := r.group.AdvanceTerm(ctx, g.Term); err != nil {
		r.setStatus(fmt.Sprintf("advancing to term %d: %v", g.Term, err))
	}
	return true
}

// divergedReplicas lists the replicas that a leader reports as diverged or that a broker has quarantined.
func divergedReplicas(brokers []BrokerStatus, lastReports map[string]lastReport) (list []DivergedReplica) {
	for i := range brokers {
		b := &brokers[i]
		r := lastReports[b.NodeID].report
		for _, d := range r.Quarantined {
			list = append(list, DivergedReplica{Node: b.NodeID, Group: d.Group, Directory: path.Join(quorum.QuarantineName, d.Name()), Detected: d.Detected})
		}
		for _, g := range r.Groups {
			for _, m := range g.Members {
				if m.Diverged && b.Up {
					list = append(list, DivergedReplica{Node: m.Node, Group: g.Group})
				}
			}
		}
	}
	return list
}
