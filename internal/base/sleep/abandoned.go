package sleep

import (
	"context"
	"time"
)

// Abandoned reports whether the caller that owns ctx has stopped waiting. The failure of an abandoned call must not be
// recorded against the peer. Pass the caller's context, not one with the timeout that the peer is held to.
//
// Unlike ctx.Err, it also detects a deadline that a socket has enforced just before the context's timer fires.
func Abandoned(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(deadline)
}
