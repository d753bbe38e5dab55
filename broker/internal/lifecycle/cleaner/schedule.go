package cleaner

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/internal/format/shardstate"
)

// This file decides which shards a round visits. A stream is visited after every change. Without one, a shard stays in
// each round while it has unfinished work, is paused, or waits for a consumer group. Any other shard rests until the
// passage of time alone can change its leader's decision.

// findShards returns the local shards that need a visit, among those that enable compaction or must catch up. A shard is
// returned again until visit is called for it.
func (c *cleaner) findShards() []*shard {
	for name, st := range c.cursor.Changed(maps.Keys(c.streams)) {
		c.updateStream(name, st)
	}
	return slices.SortedFunc(maps.Keys(c.due), func(a, b *shard) int {
		return cmp.Or(cmp.Compare(a.incarnation, b.incarnation), cmp.Compare(a.index, b.index))
	})
}

// updateStream makes the shards of a stream due, and forgets those that need no cleaner. st is nil if it was deleted.
func (c *cleaner) updateStream(name catalog.Name, st *registry.Stream) {
	former := c.streams[name]
	var current []*shard
	if st != nil {
		for i, k := range st.LocalShards() {
			if k.Segments != nil && (st.Entry.Spec.Compaction.Enabled || mustCatchUp(k)) {
				current = append(current, c.remember(st.Entry, i, k))
			}
		}
	}
	for _, s := range former {
		if !slices.Contains(current, s) {
			c.forget(s)
		}
	}
	if len(former) > 0 && (len(current) == 0 || current[0].incarnation != former[0].incarnation) {
		delete(c.groups, former[0].incarnation)
	}
	if len(current) == 0 {
		delete(c.streams, name)
	} else {
		c.streams[name] = current
	}
}

func (c *cleaner) remember(e *catalog.Entry, index int, k *backend.Shard) *shard {
	s := c.shards[k]
	if s == nil {
		s = &shard{Shard: k, name: e.Spec.Name, incarnation: e.Incarnation, index: index}
		old := k.Cleaning().Status() // an earlier stall or pause does not apply to a reopened log or new settings
		s.status = compaction.Status{Passes: old.Passes, LastPass: old.LastPass, RemovedBytes: old.RemovedBytes}
		c.shards[k] = s
	}
	c.due[s] = true
	return s
}

func (c *cleaner) forget(s *shard) {
	c.report(s, pauseDisabled)
	c.dirtyBytes -= s.summedBytes
	delete(c.shards, s.Shard)
	delete(c.due, s)
}

// reschedule ends a visit.
func (c *cleaner) reschedule(s *shard, err error) {
	if c.shards[s.Shard] != s { // visitUrgent has found the shard closed
		return
	}
	c.dirtyBytes += s.releasableBytes() - s.summedBytes
	s.summedBytes = s.releasableBytes()

	// A copy in progress hides expired tombstones from settled.
	finished := err == nil && s.settled() && s.extent.marks.Settled(s.status.Before, s.status.TombstonesBefore)
	countsLosses := len(s.Cleaning().KafkaLosses()) > 0 // their groups can be deleted on other brokers
	switch {
	case !finished, countsLosses:
		c.cursor.Revisit(s.name)
	case s.restsUntil != forever:
		c.cursor.RevisitAt(s.name, time.UnixMicro(s.restsUntil))
	}
}

// forever is the result of nextDecision if only a change of the shard can affect the decision.
const forever = math.MaxInt64

// nextDecision returns the earliest Unix microseconds at which a decision that has changed nothing can turn out differently
// for an unchanged shard. It returns 0 if that can happen at any time.
func nextDecision(current shardstate.Compaction, m *measurement, p compaction.Policy, settings catalog.Compaction) int64 {
	if !p.Quiet || p.Hold != nil {
		return 0
	}
	next := int64(forever)
	if settings.MinLag > 0 && m.lastCutoff != math.MaxInt64 {
		next = addAge(m.lastCutoff, settings.MinLag)
	}
	if settings.MaxLag > 0 && m.End > current.Before && m.FirstMicros >= p.OverdueMicros {
		next = min(next, addAge(m.FirstMicros, settings.MaxLag))
	}
	for _, d := range current.Pending {
		if d.Micros >= p.ExpiredMicros {
			next = min(next, addAge(d.Micros, settings.TombstoneLifetime))
		}
	}
	return next
}

// addAge returns the time at which something from the given Unix microseconds reaches an age.
func addAge(micros int64, age time.Duration) int64 {
	return min(micros, forever-age.Microseconds()) + age.Microseconds()
}
