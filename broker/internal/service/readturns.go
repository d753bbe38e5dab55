package service

import (
	"context"
	"runtime"
	"time"
)

const (
	// coresPerReadTurn leaves most cores to other work while slow and unproven consumers read logs.
	coresPerReadTurn = 4
	// readTurnTime ends the turn of a read that waits for a disk or for memory, so that it blocks no other read.
	readTurnTime = 50 * time.Millisecond
)

// readTurns is a semaphore for the log reads of slow and unproven consumers.
type readTurns chan struct{}

func newReadTurns() readTurns { return make(readTurns, max(1, runtime.GOMAXPROCS(0)/coresPerReadTurn)) }

// await waits for a turn, or until ctx ends. The caller must call end once.
func (t readTurns) await(ctx context.Context) (end func()) {
	select {
	case t <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	expiry := time.AfterFunc(readTurnTime, func() { <-t })
	return func() {
		if expiry.Stop() {
			<-t
		}
	}
}

// AwaitReadTurn waits until a consumer that is not prompt may read a log, or until ctx ends. Call end after the read.
func (q *FetchQuota) AwaitReadTurn(ctx context.Context) (end func()) {
	return q.session.svc.readTurns.await(ctx)
}
