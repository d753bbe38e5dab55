package cluster

import (
	"errors"
	"slices"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
)

// checkSurvivor rejects a forced recovery that could not be finished with this broker's data. It must run before
// beginRecovery, after which this broker can no longer rejoin its old cluster.
func (c *Cluster) checkSurvivor() error {
	r, stored := c.cfg.Recover, c.cfg.Book.current()
	if r == nil || *r != (Recovery{Cluster: stored.Cluster, Survivor: c.cfg.Self.Node}) || !stored.Settled || stored.Recovering || stored.SupersededBy != "" {
		return nil // no recovery is about to begin
	}
	groups, err := c.cfg.Node.Recoverable()
	if err == nil && !slices.Contains(groups, catalog.MetadataGroup) {
		err = errors.New("its catalog is missing or was quarantined")
	}
	if err == nil && c.cfg.CheckShards != nil {
		err = c.cfg.CheckShards()
	}
	if err != nil {
		return RejectSurvivor(r.Survivor, err)
	}
	return nil
}

// RejectSurvivor returns the error for a broker whose data does not permit a forced recovery.
func RejectSurvivor(node string, cause error) error {
	return permanentError(CodeRefused, "cannot recover from broker %s: %v. Choose another survivor, or save the records with 'felix export'. Nothing was changed", node, cause)
}

// ReadCatalog returns the catalog in the Raft directory and write-ahead log of a stopped broker.
func ReadCatalog(fsys vfs.FS, raftDir string, log *wal.Log) (*catalog.State, error) {
	m := newMachine(func(*catalog.State) {}, func(error) {})
	if err := quorum.Replay(fsys, raftDir, log, catalog.MetadataGroup, m); err != nil || m.failure != nil {
		return nil, errors.Join(err, m.failure)
	}
	return m.state.Load(), nil
}

// StreamsLostWithout returns the streams and caches that have a Durable shard on any broker but the stopped survivor.
func StreamsLostWithout(fsys vfs.FS, raftDir string, log *wal.Log, survivor string) (names []string, _ error) {
	st, err := ReadCatalog(fsys, raftDir, log)
	if err != nil {
		return nil, err
	}
	self, _ := st.Broker(survivor)
	for e := range st.All() {
		if e.Spec.Durability == catalog.Durable && !e.Deleting &&
			slices.ContainsFunc(e.Places, func(p catalog.ShardPlace) bool { return p.Instance != self.Instance }) {
			names = append(names, e.Spec.Name.String())
		}
	}
	return names, nil
}
