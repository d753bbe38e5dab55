package relay

import (
	"context"
	"time"

	"felix.dev/felix/client"
)

// compactionCheckTimeout limits how long a feed waits to learn whether its stream was compacted.
const compactionCheckTimeout = time.Second

// lastCompactedSkip returns the index of the last frame before which compaction may have removed events, or -1. The ring
// must restart there: if a tombstone was among those events, its value would otherwise reach every new subscriber.
func (sh *shard) lastCompactedSkip(ctx context.Context, frames []client.Frame) int {
	i := len(frames) - 1
	for i >= 0 && frames[i].Skipped == 0 {
		i--
	}
	if i < 0 || !sh.stream.mayBeCompacted(ctx) {
		return -1
	}
	return i
}

// mayBeCompacted reports false only if upstream confirms that the stream was never compacted. The last refresh cannot
// confirm it, because compaction may have been enabled since.
func (s *Stream) mayBeCompacted(ctx context.Context) bool {
	known := s.details.Load()
	if known != nil && known.Compacted {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, compactionCheckTimeout)
	defer cancel()
	c, err := s.relay.client(ctx, s.Name.Tenant)
	if err != nil {
		return true
	}
	d, err := c.Describe(ctx, upstreamName(s.Name), []string{s.relay.cfg.Self})
	if err != nil {
		return true
	}
	compacted := d.Details != nil && d.Details.Compacted
	if compacted && known != nil { // downstream relays are about to receive the same skip, and to ask this relay
		updated := *known
		updated.Compacted = true
		s.details.CompareAndSwap(known, &updated)
	}
	return compacted
}

// restartRing empties the ring, and advances the mirror if it ends below from. Only the feed's goroutine may call it.
func (sh *shard) restartRing(from uint64) error {
	if mark := sh.mirror.Mark(); from <= mark {
		return sh.mirror.Jump(mark)
	}
	sh.advanceMirror(from)
	return nil
}
