package egress

// roundWriteBytes limits the pieces and writes of a subscription with LatestPerKey. Records that a transport has accepted
// can no longer be replaced by newer ones.
const roundWriteBytes = 8 << 10

// syncReporter is a Writer that reports the end of the history to its client.
type syncReporter interface {
	// Synced is called once, between two frames, when stream.Subscription.Synced has become true. It may block.
	Synced()
}

func (f *feeder) reportSynced() {
	if s := f.syncer; s != nil && f.partial == nil && f.sub.Synced() {
		f.syncer = nil
		s.Synced()
	}
}

// writesSmall reports whether roundWriteBytes applies. The native protocol sends the first round in ordinary writes,
// because small ones cost QUIC more CPU. An HTTP response's small credit or send queue needs small writes throughout.
func (f *feeder) writesSmall() bool {
	return f.sub.LatestPerKey() && (f.syncer != nil || f.sub.Synced())
}

// smallWriteBytes returns the limit that applies while writesSmall is true. Aligned pieces vary in size, and have about
// roundWriteBytes on average.
func (f *feeder) smallWriteBytes() int {
	if f.sub.AlignsPieces() {
		return 2 * roundWriteBytes
	}
	return roundWriteBytes
}
