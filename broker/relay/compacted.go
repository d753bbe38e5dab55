package relay

import "felix.dev/felix/client"

// lastCompactedSkip returns the index of the last frame before which compaction may have removed events, or -1. The ring
// must restart there: if a tombstone was among those events, its value would otherwise reach every new subscriber.
func (sh *shard) lastCompactedSkip(frames []client.Frame) int {
	if d := sh.stream.details.Load(); d == nil || !d.Compacted {
		return -1
	}
	i := len(frames) - 1
	for i >= 0 && frames[i].Skipped == 0 {
		i--
	}
	return i
}

// restartRing empties the ring, and advances the mirror if it ends below from. Only the feed's goroutine may call it.
func (sh *shard) restartRing(from uint64) error {
	if mark := sh.mirror.Mark(); from <= mark {
		return sh.mirror.Jump(mark)
	}
	sh.advanceMirror(from)
	return nil
}
