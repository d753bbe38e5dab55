package cluster

import "felix.dev/felix/broker/catalog"

// Enabled reports whether the formats of a catalog command version may be written. Unlike
// AllSupport, it stays true across restarts and while brokers are down, until a broker reports an
// earlier version. It is cheap once it is true.
func (c *Cluster) Enabled(commandVersion int) bool {
	return int(c.enabled.Load()) >= commandVersion || c.AllSupport(commandVersion)
}

// updateEnabled recomputes and stores the version that Enabled remembers.
func (c *Cluster) updateEnabled() {
	if !c.known.Load() {
		return
	}
	before := c.enabled.Load()
	version := enabledVersion(int(before), c.State().Brokers(), c.around.lastReports(), c.cfg.Self.Node)
	if version == int(before) || !c.enabled.CompareAndSwap(before, int64(version)) {
		return
	}
	b := c.cfg.Book
	b.writing.Lock()
	defer b.writing.Unlock()
	next := b.written()
	next.Enabled = int(c.enabled.Load())
	if err := b.writeSoon(next); err != nil {
		c.cfg.Log.Warn("failed to store the cluster's format version", "error", err)
	}
}

// enabledVersion returns the highest version that all brokers support. For a broker without a
// report, it relies on what this broker or a peer remembers.
func enabledVersion(remembered int, brokers []catalog.Broker, reports map[string]lastReport, self string) int {
	supported, complete := catalog.Knows(), true
	for _, b := range brokers {
		switch r := reports[b.NodeID].report; {
		case b.NodeID == self:
		case r.Instance != b.Instance:
			complete = false
		default:
			supported, remembered = min(supported, max(1, r.Commands)), max(remembered, r.Enabled)
		}
	}
	if complete {
		return supported
	}
	return min(supported, remembered)
}
