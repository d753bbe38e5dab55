package shardplan

import "felix.dev/felix/broker/wire"

// Merge orders the stored records of several shards by Rank. Call Next, and deliver that shard's records until Admit
// rejects one or you call Finish.
type Merge struct {
	heads  *wire.Merge
	layout Layout
	// chosen is set once the layout or a record shows that publishers choose shards. Until then an unmoved key has only
	// one shard, so its records need not delay the late records behind them.
	chosen bool
}

// NewMerge returns a merge of the shards below the given count.
func (l Layout) NewMerge(shards uint32) *Merge {
	return &Merge{heads: wire.NewMerge(nil, l.Routing, shards), layout: l, chosen: l.Placement()&Chosen != 0}
}

// Restart makes all shards of the layout unfinished again, for the next round of a Reader.
func (m *Merge) Restart() { m.heads = wire.NewMerge(nil, m.layout.Routing, m.layout.Shards) }

// NeedsRanks returns Layout.NeedsRanks.
func (m *Merge) NeedsRanks() bool { return m.layout.NeedsRanks() }

// Next returns the shard to read, or false if all are finished.
func (m *Merge) Next() (shard uint32, ok bool) { return m.heads.Next() }

// Finish removes the selected shard.
func (m *Merge) Finish() { m.heads.Finish() }

// Ticket returns the value that Admit needs for a record of the selected shard.
func (m *Merge) Ticket(offset uint64, r *wire.Attributes) Ticket {
	shard, _ := m.Next()
	m.chosen = m.chosen || r.HasProducerTime
	return ticketOf(&m.layout, shard, offset, r)
}

// Admit reports whether the selected shard's next record is due. Otherwise Next selects another shard.
func (m *Merge) Admit(t Ticket) bool {
	if t.unmoved && !m.chosen {
		t.rank = min(t.rank, t.rank&^maxTime|unmovedTime)
	}
	return m.heads.Admit(t.rank)
}
