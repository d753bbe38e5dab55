package groups

// readForDelivery reads records that the group may deliver, and updates its horizon.
func (g *group) readForDelivery(from, end uint64, maxRecords, maxBytes int) (readResult, error) {
	page, err := g.at.read(from, end, maxRecords, maxBytes)
	if err == nil && (g.at.cleaned < g.horizon || g.next <= g.at.first) {
		g.horizon = g.at.cleaned
	}
	return page, err
}

// skipAbsent passes over the offsets below to, for which page has no record. It counts those as lost at which a tombstone
// for a delivered value may have expired.
func (g *group) skipAbsent(to uint64, page *readResult) {
	if from, end := max(g.next, g.horizon), min(to, page.purged); from < end {
		g.countLoss(g.recordsBetween(from, end))
	}
	g.skipTo(to)
}
