package quorum

import (
	"context"
	"fmt"
	"time"
)

const (
	// closeTransferTimeout limits how long Close waits for the leadership transfer.
	farewell = 2 * time.Second
)

// Close transfers the leadership and stops the replica, leaving its data on disk. If ctx ends first, Close
// returns an error and the shutdown continues once the disk or the state machine responds. The group cannot be
// reopened until then.
func (g *Group) Close(ctx context.Context) error {
	g.once.Do(func() { go g.end(ctx) }) // g.closed signals completion
	select {
	case <-g.closed:
		return nil
	case <-ctx.Done():
	}
	select {
	case <-g.closed:
		return nil
	default:
		return fmt.Errorf("quorum: group %d is still waiting for its storage or state machine: %w", g.id, ctx.Err())
	}
}

func (g *Group) end(ctx context.Context) {
	defer close(g.closed)
	if g.State().Leading {
		leave, cancel := context.WithTimeout(ctx, farewell)
		if err := g.Transfer(leave, Server{}); err != nil {
			g.slg.Info("closing without transferring leadership", "err", err)
		}
		cancel()
	}
	close(g.closing)
	if i, ok := g.cfg.Machine.(Interrupter); ok {
		i.Interrupt()
	}
	// From here on nothing is written, applied or sent, so the stores may return inaccurate results to unblock
	// raft.
	ending := g.raft.Shutdown()
	g.log.close()
	g.stable.end()
	g.asked.giveUp(time.Now())
	if err := ending.Error(); err != nil {
		g.slg.Warn("Raft shutdown failed", "err", err)
	}
	g.runMu.Lock()
	close(g.ended)
	g.runMu.Unlock()
	g.running.Wait()
	if err := g.commits.close(); err != nil {
		g.slg.Warn("cannot store the commit index", "err", err)
	}
	if err := g.stable.close(); err != nil {
		g.slg.Warn("cannot close the state store", "err", err)
	}
	g.n.mu.Lock()
	delete(g.n.groups, g.id)
	g.n.mu.Unlock()
}
