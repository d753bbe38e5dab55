package replica

// Spec returns a shard's current spec, or false if this replica does not have the shard.
func (g *Group) Spec(key ShardKey) ([]byte, bool) {
	if s := g.find(key); s != nil {
		return s.opening().Spec, true
	}
	return nil, false
}
