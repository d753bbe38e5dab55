package cluster

import (
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/quorum"
)

const (
	// The write-ahead log is blocked above blockedWALFactor times its size limit, if deferred entries or failing snapshots pin it.
	blockedWALFactor = 2
	// Up to deletionWALFactor times the limit, a blocked broker still accepts the entries that lead to any deletion.
	deletionWALFactor = 4
	// walBlockGrace is the time between reporting a blocked log and rejecting entries. Meanwhile this broker transfers its
	// leaderships, and groups that need it for a majority stop proposing and commit their entries in flight.
	walBlockGrace = 2 * time.Second
)

// walBlock describes this broker's blocked write-ahead log. It is immutable.
type walBlock struct {
	rejectFrom time.Time
	// deleting has the groups that still accept entries, because the entry that drops a shard follows them in the log.
	deleting map[uint32]bool
}

// deferringMachine is a state machine that defers the entries of shards whose state does not fit in memory.
type deferringMachine interface {
	EachShard(visit func(incarnation string, sealed, defers bool))
}

// CheckWAL returns a *statemem.WALError if blocked write-ahead logs keep a group that this broker leads from storing
// records. A minority of blocked followers does not. CheckWAL takes no lock while no log is blocked.
func (c *Cluster) CheckWAL(group uint32) error {
	own := c.walBlock.Load()
	switch {
	case own == nil && !c.peers.anyWALBlocked.Load():
		return nil
	case own != nil && time.Until(own.rejectFrom) < walBlockGrace/2: // stop early, so that no proposed entry is rejected
		return &statemem.WALError{Node: c.cfg.Self.Node}
	}
	g, _ := c.State().Group(group)
	voters, writable, blocked := 0, 0, ""
	for _, m := range g.Members {
		if !m.Voter {
			continue
		}
		voters++
		switch u, self := c.peers.stateMemory(m.Node), m.Node == c.cfg.Self.Node; {
		case !c.peers.isUp(quorum.Server{Node: m.Node, Instance: m.Instance}):
		case self && own != nil, u != nil && u.WALBlocked:
			blocked = m.Node
		case !c.peers.diskFull(m.Node):
			writable++
		}
	}
	if blocked != "" && writable <= voters/2 {
		return &statemem.WALError{Node: blocked}
	}
	return nil
}

// AdmitRecords returns a *statemem.WALError if this broker must not store an entry with records for a data group. The
// replica then falls behind as if its disk were full. It acknowledges nothing that it has not stored, and still votes.
func (c *Cluster) AdmitRecords(group uint32) error {
	if b := c.walBlock.Load(); b != nil && !b.deleting[group] && !time.Now().Before(b.rejectFrom) {
		return &statemem.WALError{Node: c.cfg.Self.Node}
	}
	return nil
}

// updateWALBlocked decides whether this broker's write-ahead log is blocked, and tells the peers of a change.
func (c *Cluster) updateWALBlocked() {
	block := c.findWALBlock()
	if old := c.walBlock.Load(); old != nil && block != nil {
		block.rejectFrom = old.rejectFrom
	}
	c.walBlock.Store(block)
	if !c.cfg.StateMemory.SetWALBlocked(block != nil) {
		return
	}
	c.ReportNow()
	if block != nil {
		c.cfg.Log.Error("rejecting Durable publishes and pausing replication to protect the disk", "error", c.cfg.StateMemory.CheckWAL())
	}
}

// findWALBlock returns nil unless the write-ahead log is blocked.
func (c *Cluster) findWALBlock() *walBlock {
	if c.cfg.WALFill == nil {
		return nil
	}
	fill := c.cfg.WALFill()
	if fill <= blockedWALFactor {
		return nil
	}
	st, meta := c.State(), c.meta.Load()
	pinned := meta != nil && meta.SnapshotsFail()
	block := &walBlock{rejectFrom: time.Now().Add(walBlockGrace), deleting: make(map[uint32]bool)}
	for _, r := range c.replicas.list() {
		pinned = pinned || r.group.SnapshotsFail()
		m, ok := r.machine.(deferringMachine)
		if !ok {
			continue
		}
		m.EachShard(func(incarnation string, sealed, defers bool) {
			pinned = pinned || defers
			// Deleting another shard frees memory too. That exception has a limit, because new streams can be deleted forever.
			if (defers || fill < deletionWALFactor) && awaitsDeletion(st, incarnation, sealed) {
				block.deleting[r.id] = true
			}
		})
	}
	if !pinned {
		return nil
	}
	return block
}

// awaitsDeletion reports whether a shard's group is about to seal or drop it.
func awaitsDeletion(st *catalog.State, incarnation string, sealed bool) bool {
	if e := st.ByIncarnation(incarnation); e != nil {
		return e.Deleting && !sealed
	}
	return st.Buried(incarnation)
}
