package service

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
)

var endLabels = map[stream.EndReason]metrics.EndReason{
	stream.EndLagged: metrics.EndLagged, stream.EndTooOld: metrics.EndTooOld, stream.EndSlow: metrics.EndSlow,
	stream.EndCorrupt: metrics.EndStorage, stream.EndFailed: metrics.EndStorage,
	stream.EndRemoved: metrics.EndAdmin, stream.EndShardsAdded: metrics.EndAdmin, stream.EndForbidden: metrics.EndForbidden,
	stream.EndDeleted: metrics.EndDeleted, stream.EndShutdown: metrics.EndShutdown,
	stream.EndMoved: metrics.EndMoved, stream.EndDeposed: metrics.EndDeposed,
}

func (c *Conn) endLabel(end stream.End) metrics.EndReason {
	if end.Reason != stream.EndCancelled {
		return cmp.Or(endLabels[end.Reason], metrics.EndReason(end.Reason.String()))
	}
	// When a connection closes, its streams fail just before its context ends, so the write error must be checked too.
	if c.ctx.Err() != nil || end.Err != nil && !c.Transport.IsCancellation(end.Err) {
		return metrics.EndConnection
	}
	return metrics.EndClient
}

func (sub *Subscription) reportEnd(end stream.End) {
	c, i := sub.conn, sub.Info()
	reason := c.endLabel(end)
	c.svc.Metrics.Subscriptions.Ended.With(reason).Inc()
	level, text := endMessage(reason)
	if end.Reason == stream.EndShardsAdded {
		text = "subscription ended: shards were added and the client cannot follow them"
	}
	attrs := []slog.Attr{
		slog.Uint64("subscription", i.ID), slog.String("stream", i.Stream.String()), slog.Uint64("shard", uint64(i.Shard)),
		slog.String("remote", c.Remote), slog.String("principal", i.Principal), slog.String("reason", string(reason)),
		slog.Uint64("offset", end.Next), slog.Uint64("behind", i.Mark-min(end.Next, i.Mark)),
		slog.Duration("age", time.Since(i.Since).Truncate(time.Millisecond)),
	}
	if end.Err != nil {
		attrs = append(attrs, slog.Any("error", end.Err))
	}
	c.svc.Log.LogAttrs(context.Background(), level, text, attrs...) // not c.ctx, which may already be cancelled
}

// endMessage returns the log level and message for an end reason. Expected ends are logged below warning level.
func endMessage(reason metrics.EndReason) (slog.Level, string) {
	switch reason {
	case metrics.EndLagged:
		return slog.LevelWarn, "subscription ended: the subscriber is too slow and exceeded its lag limit; it can resume at the logged offset"
	case metrics.EndSlow:
		return slog.LevelWarn, "subscription ended: the subscriber read nothing for the slow-consumer timeout; it can resume at the logged offset"
	case metrics.EndTooOld:
		return slog.LevelWarn, "subscription ended: retention removed the subscriber's next record, or its unread tombstones expired"
	case metrics.EndStorage:
		return slog.LevelError, "subscription ended: failed to read the log"
	case metrics.EndForbidden:
		return slog.LevelInfo, "subscription ended: the subscriber's permission was revoked or its token is no longer valid"
	case metrics.EndAdmin:
		return slog.LevelInfo, "subscription ended by an administrator"
	default:
		return slog.LevelDebug, "subscription closed"
	}
}
