package groups

import (
	"context"
	"slices"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// span is a half-open range of offsets.
type span struct{ from, to uint64 }

// PrepareTrim makes a shard's groups note the control records that they have not read, before a trim removes the offsets
// below before. The shard state describes only those of the newest trim, so a group would count the others as lost.
// A failure affects only that count, so PrepareTrim reports none.
func (c *Coordinator) PrepareTrim(ctx context.Context, site *Site, before uint64) {
	view, err := site.Shard.LocalState()
	if err != nil || !site.Gate.Enabled(capability.GroupPolicies) {
		return
	}
	for name := range view.From(shardstate.TableGroups, "") {
		r := c.newRequest(site, wire.GroupRef{Group: name}, nil)
		err := r.run(ctx, pollOperation, func(g *group) error { return g.noteControlRecords(before) })
		if c.releaseQueue(r.queue); err != nil || ctx.Err() != nil {
			return
		}
	}
}

// noteControlRecords notes the control records of the newest trim, and those that a limited read finds below end.
func (g *group) noteControlRecords(end uint64) error {
	if !g.exists {
		return nil
	}
	g.noteControl(g.at.controlRun)
	end = min(end, g.at.tail)
	for from, scanned := g.next, 0; from < end && scanned < maxScanBytes; {
		page, err := g.at.read(from, end, maxPollRecords, maxPollBytes)
		stuck := page.removed || page.next <= from
		if err != nil || stuck || g.mayHaveLost(from, &page) {
			return err
		}
		for i := range page.records {
			r := &page.records[i]
			g.noteControl(span{from, r.Offset})
			from, scanned = r.Offset+1, scanned+r.Size()+scanOverhead
		}
		g.noteControl(span{from, page.next})
		from = page.next
	}
	return nil
}

// noteGenerationStarts notes the unread generation-start records. The group's next change stores them, so that they
// outlast a restart of the broker.
func (g *group) noteGenerationStarts() {
	first, _ := slices.BinarySearch(g.at.generationStarts, g.next)
	for _, offset := range g.at.generationStarts[first:] {
		g.noteControl(span{offset, offset + 1})
	}
}

// noteControl adds offsets without a record to g.controls. At the limit, the highest span is dropped.
func (g *group) noteControl(s span) {
	if s.to <= max(s.from, g.next) {
		return
	}
	first := 0
	for first < len(g.controls) && g.controls[first].to < s.from {
		first++
	}
	end := first
	for ; end < len(g.controls) && g.controls[end].from <= s.to; end++ {
		s = span{min(s.from, g.controls[end].from), max(s.to, g.controls[end].to)}
	}
	g.controls = slices.Replace(g.controls, first, end, s)
	g.controls = g.controls[:min(len(g.controls), maxControlSpans)]
}

// recordsBetween counts the offsets in a range, excluding gaps and the known control records.
func (g *group) recordsBetween(from, to uint64) (records uint64) {
	for _, s := range g.controls {
		if s.from < to && s.to > from {
			records, from = records+g.at.between(from, max(from, s.from)), min(s.to, to)
		}
	}
	return records + g.at.between(from, to)
}
