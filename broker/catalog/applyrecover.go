package catalog

import (
	"fmt"
	"slices"
)

// recoveryMargin is added to an offset that is already at or above RecoverCluster.Resume, to skip the offsets that the
// lost brokers may have assigned.
const recoveryMargin = 1 << 40

// RecoverCluster restarts a cluster that lost its majority. The cluster gets a new id and retains only the survivor.
//
// The survivor's catalog may lack the latest changes, so offsets that it considers unused may have been assigned.
// Memory shards, added shards and new streams therefore start at Resume or above. The caller must advance the logs of
// the existing Durable and Quorum shards past such offsets.
type RecoverCluster struct {
	Cluster  string `json:"cluster"`  // id of the recovered cluster
	Survivor string `json:"survivor"` // node id of the remaining broker
	Resume   uint64 `json:"resume"`
}

func (RecoverCluster) kind() Kind { return "recover_cluster" }

func (c RecoverCluster) apply(t *transition) error {
	known, err := t.knownBroker(c.Survivor)
	switch {
	case t.old.cluster == c.Cluster:
		return nil
	case err != nil:
		return err
	case c.Cluster == "" || len(c.Cluster) > maxTextBytes:
		return fmt.Errorf("catalog: recover cluster: id %.40q: must be 1 to %d bytes", c.Cluster, maxTextBytes)
	}
	t.next.cluster, t.next.rebalancing = c.Cluster, t.old.rebalancing.ended(t.at, true)
	t.next.kafkaGroups = kafkaGroupIndex{} // the survivor may still list members that were fenced
	for _, b := range t.old.Brokers() {
		if b.NodeID != c.Survivor {
			t.markRemoved(b.NodeID, b.Instance)
			t.removeBroker(b.NodeID)
		}
	}
	survivor := *known
	survivor.Draining, survivor.Cordoned = false, false
	t.setBroker(survivor)
	for id := range t.old.groups {
		t.setGroup(Group{ID: id, Target: []string{c.Survivor}})
	}
	for e := range t.old.All() {
		if !e.Deleting {
			recovered := c.recoverEntry(*e, &survivor)
			recovered.Mirror, recovered.Version = e.Mirror.recovered(), t.versionAfter(e, lostChanges)
			t.setEntry(recovered)
			continue
		}
		ends := e.StartOffsets() // the lost brokers will never report their final offsets
		for _, reported := range e.Ends {
			ends[reported.Shard] = max(ends[reported.Shard], reported.End)
		}
		t.writeTombstone(e, ends)
	}
	var raised fifo[tombstone]
	for _, g := range t.next.tombstones.list() {
		raised = raised.push(g.name.key(), tombstone{name: g.name, floors: c.raiseOffsets(g.floors), floor: c.raiseOffset(g.floor), superseded: g.superseded})
	}
	t.next.tombstones, t.next.floor = raised, c.raiseOffset(t.next.floor)
	return nil
}

// recoverEntry cancels the moves of a stream and assigns its Memory shards to the survivor. A Durable shard of another
// broker keeps its owner, so that it is reported as lost.
func (c RecoverCluster) recoverEntry(e Entry, survivor *Broker) *Entry {
	e.Epochs = e.Epochs.clearRouted(unroutedByRecovery) // the survivor may have missed the change that cleared it
	unused := e.floors[min(len(e.floors), len(e.FirstOffsets)):]
	e.floors, e.floor = slices.Concat(e.FirstOffsets, c.raiseOffsets(unused)), c.raiseOffset(e.floor)
	e.Reserved, e.Places = c.raiseOffsets(e.Reserved), slices.Clone(e.Places)
	for i, p := range e.Places {
		switch {
		case e.Spec.Durability == Memory:
			e.Places[i] = ShardPlace{Owner: survivor.NodeID, Instance: survivor.Instance, Epoch: p.Epoch + 1}
			e.Places[i].Pinned = p.Owner == survivor.NodeID && p.withoutMove().Pinned
		case p.Moving != "":
			e.Places[i] = p.cancelled()
		}
	}
	return &e
}

func (c RecoverCluster) raiseOffset(offset uint64) uint64 {
	if offset < c.Resume {
		return c.Resume
	}
	return saturatingAdd(offset, recoveryMargin)
}

func (c RecoverCluster) raiseOffsets(offsets []uint64) []uint64 {
	out := slices.Clone(offsets)
	for i := range out {
		out[i] = c.raiseOffset(out[i])
	}
	return out
}
