package adminapi

import (
	"context"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// maxForwardedWaits limits the peer calls that wait for records, so that they cannot occupy all calls to a peer.
	// Further requests check the committed mark at markPollInterval.
	maxForwardedWaits = 32
	markPollInterval  = 250 * time.Millisecond
	// waitMargin ends a wait before its caller's deadline, because an abandoned peer call closes connections.
	waitMargin = 100 * time.Millisecond
)

// AwaitLog implements admin.StandbyLogs. The read that follows reports any error.
func (a Backups) AwaitLog(ctx context.Context, shard admin.ShardRef) {
	req, err := a.newLogRequest(ctx, shard, opWait)
	if err != nil {
		return
	}
	req.Offset = shard.WaitFor
	for end := time.Now().Add(shard.Wait - waitMargin); time.Now().Before(end); {
		if !a.isIdleAfterWait(ctx, req, time.Until(end)) || sleep.For(ctx, min(markPollInterval, time.Until(end))) != nil {
			return
		}
	}
}

func (a Backups) isIdleAfterWait(ctx context.Context, req logRequest, wait time.Duration) bool {
	req.WaitMS = wait.Milliseconds()
	if _, st := req.findShard(a.Registry); a.Peers != nil && st.Route.Node != "" {
		defer a.Peers.logWaits.Add(-1)
		if a.Peers.logWaits.Add(1) > maxForwardedWaits {
			req.WaitMS = 0
		}
	}
	resp, err := a.dispatch(ctx, req)
	return err == nil && resp.Next == req.Offset
}

type markWaker chan struct{}

func (w markWaker) Wake() { sleep.Wake(w) }

// awaitMark returns the committed mark once it differs from the given one, the shard is no longer served, or the wait ends.
func awaitMark(ctx context.Context, s *stream.Shard, mark uint64, wait time.Duration) uint64 {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	woken := make(markWaker, 1)
	s.Watch(woken)
	defer s.Unwatch(woken)
	for {
		if view, err := s.LocalState(); err != nil || view.Next != mark || ctx.Err() != nil {
			return s.Mark()
		}
		select {
		case <-woken:
		case <-ctx.Done():
		}
	}
}
