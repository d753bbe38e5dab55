package groups

import "felix.dev/felix/broker/stream"

// scan lets a shard that is full of parked records become drained. Such a shard cannot read up to its fence, and the
// shards that it waits for may be waiting for it. It therefore opens only the records whose keys the addition moved
// away, ahead of group.next, and passes over them when group.next reaches them.
type scan struct {
	addition uint32
	next     uint64 // the first offset that was not scanned
}

// scanned returns the end of the scan for an addition, or 0 if there is none.
func (h *handover) scanned(addition uint32) uint64 {
	for _, s := range h.scans {
		if s.addition == addition {
			return s.next
		}
	}
	return 0
}

// readEnd returns the offset above all records that the group has opened.
func (g *group) readEnd() uint64 {
	end := g.next
	for _, s := range g.handover.scans {
		end = max(end, s.next)
	}
	return end
}

// leftAt returns the addition that moved a record's key away from this shard, or 0 if none did.
func (g *group) leftAt(r *stream.Record) (addition uint32) {
	if r.Keyed {
		_, addition = g.at.history.Moves(r.Key, g.at.routing, g.at.index, r.Offset)
	}
	return addition
}

// openedAhead reports whether a scan or a redrive has opened a record at or above g.next.
func (g *group) openedAhead(r *stream.Record) bool {
	return len(g.handover.scans) > 0 && (r.Offset < g.handover.scanned(g.leftAt(r)) || g.find(r.Offset) != nil)
}

// scanToFence continues the scan of a full shard by one read. The poll's next attempt claims the records that it opens.
func (g *group) scanToFence(p *poll) error {
	h := &g.handover
	if h.fence == 0 || g.open < maxOrderedOpen || !g.hasParked() {
		return nil
	}
	a, _ := g.at.history.After(h.drained)
	from, room := max(g.next, h.scanned(a.To)), g.roomBelow(maxScanOpen)
	if from >= h.fence-1 || room <= 0 {
		return nil
	}
	page, err := g.at.read(from, h.fence-1, room, maxPollBytes)
	if err != nil {
		return err
	}
	for i := range page.records {
		r := &page.records[i]
		if g.leftAt(r) != a.To {
			continue
		}
		e := entry{offset: r.Offset, key: keyHash(r)}
		if head := g.headOf(e.key); head != nil && head.has(revoked) {
			page.next = r.Offset
			break
		}
		if e.movedAt = g.awaitedAddition(r); e.movedAt != 0 {
			e.status = parked
		}
		if g.find(r.Offset) == nil {
			g.enqueue(e)
		}
	}
	if page.next > from {
		if h.scanned(a.To) == 0 {
			h.scans = append(h.scans, scan{addition: a.To})
		}
		h.scans[len(h.scans)-1].next, p.unfinished = page.next, true
	}
	return nil
}

// forgetScans closes the records that were opened ahead of g.next. The group reads them again, with the finished ones.
func (g *group) forgetScans() {
	if len(g.handover.scans) == 0 {
		return
	}
	for e := range g.entries(nil) {
		if e.offset >= g.next && !e.has(revoked) {
			g.finish(e)
		}
	}
	g.handover.scans = nil
	g.tidy()
}
