package catalog

// ShardLost reports whether a Durable shard's only copy is on a volume that was replaced or removed from the cluster.
// The shard accepts no writes, and stays lost until the owner's new instance gets its files and moves the shard to itself.
// e must be nil or an entry of s.
func (s *State) ShardLost(e *Entry, shard uint32) bool {
	if e == nil || e.Spec.Durability != Durable || int(shard) >= len(e.Places) {
		return false
	}
	p := &e.Places[shard]
	owner := s.brokers[p.Owner]
	return p.Owner != "" && (owner == nil || owner.Instance != p.Instance)
}
