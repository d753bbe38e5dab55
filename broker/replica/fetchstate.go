package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/internal/format/shardstate"
)

// ServeOwnedState makes f also serve the state of unreplicated shards, using the read function. Call it before Serve.
func (f *Fetches) ServeOwnedState(read func(key ShardKey) (*shardstate.State, bool)) {
	f.ownedState = read
}

// sendState responds to a state request with a page header and, on success, a snapshot.
func (f *Fetches) sendState(ctx context.Context, c net.Conn, q *fetchRequest) error {
	p, state := f.readState(q)
	if s, _ := f.find(q); s != nil {
		defer s.PinState(state.State)()
	}
	out := idleTimeoutConn{c, ctx}
	if _, err := out.Write(p.append(nil)); err != nil || p.status != statusOK {
		return err
	}
	return state.Encode(out)
}

func (f *Fetches) readState(q *fetchRequest) (p page, state shardstate.Snapshot) {
	if q.group == ownedGroup && f.ownedState != nil {
		var ok bool
		state.State, ok = f.ownedState(q.key)
		if !ok {
			p.status = statusNoShard
		}
		return p, state
	}
	s, missing := f.find(q)
	if s == nil {
		return missing, state
	}
	c, err := s.checkpoint()
	if err != nil || c.applied < q.from {
		return page{status: statusUnreadable}, state
	}
	return p, c.snapshot()
}

// idleTimeoutConn renews the deadline for each read and write, so a long transfer fails only if it stalls.
type idleTimeoutConn struct {
	conn net.Conn
	ctx  context.Context // cancels the transfer
}

func (c idleTimeoutConn) Read(b []byte) (int, error)  { return c.do(c.conn.Read, b) }
func (c idleTimeoutConn) Write(b []byte) (int, error) { return c.do(c.conn.Write, b) }

func (c idleTimeoutConn) do(op func([]byte) (int, error), b []byte) (int, error) {
	if err := c.conn.SetDeadline(time.Now().Add(fetchTimeout)); err != nil || c.ctx.Err() != nil {
		return 0, errors.Join(err, context.Cause(c.ctx))
	}
	return op(b)
}

func fetchState(ctx context.Context, c net.Conn, q fetchRequest, memory shardstate.Reserver) (page, shardstate.Snapshot, error) {
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now()) })
	defer stop()
	q.wantsState = true
	p, _, err := fetchRoundTrip(ctx, c, q, nil)
	if err == nil && p.status != statusOK {
		err = errors.New("replica: fetch: the peer does not have the shard's state")
	}
	if err != nil {
		return p, shardstate.Snapshot{}, err
	}
	state, err := shardstate.LoadSnapshot(idleTimeoutConn{c, ctx}, memory)
	return p, state, err
}

// FetchOwnedState reads the state of an unreplicated shard over a connection of peer.KindFetch.
//
// Deprecated: Use [LoadOwnedState], which can limit the memory of the state.
func FetchOwnedState(ctx context.Context, c net.Conn, key ShardKey) (*shardstate.State, error) {
	return LoadOwnedState(ctx, c, key, nil)
}

// LoadOwnedState reads the state of an unreplicated shard over a connection of peer.KindFetch. It reserves the state's
// memory as it reads, unless memory is nil.
func LoadOwnedState(ctx context.Context, c net.Conn, key ShardKey, memory shardstate.Reserver) (*shardstate.State, error) {
	_, s, err := fetchState(ctx, c, fetchRequest{group: ownedGroup, key: key}, memory)
	return s.State, err
}

// fetchCheckpoint fetches the shard's checkpoint from the first peer that can supply it. The result is at least as
// recent as the checkpoint in the least parameter.
func (s *shard) fetchCheckpoint(ctx context.Context, sender string, least checkpoint) (checkpoint, error) {
	if s.streamDeleted() { // possibly no peer has the state; see backfill.run
		return least.untilDropped(), nil
	}
	var failures sourcesError
	for _, node := range s.g.sources(sender) {
		c, err := s.checkpointFrom(ctx, node, least)
		if err == nil {
			s.g.preferSource(node)
			return c, nil
		}
		s.StateMemory().CancelLoad()
		failures.add(fmt.Errorf("fetch state from %s: %w", node, err))
		if statemem.NotLoaded(err) {
			break
		}
	}
	return checkpoint{}, failures.or(errStateLost)
}

func (s *shard) checkpointFrom(ctx context.Context, node string, least checkpoint) (checkpoint, error) {
	dial, cancel := context.WithTimeout(ctx, fetchTimeout)
	c, err := s.g.cfg.Dial(dial, node)
	cancel()
	if err != nil {
		return checkpoint{}, err
	}
	defer func() { _ = c.Close() }() // the response has already been read, or the fetch has failed
	p, state, err := fetchState(ctx, c, fetchRequest{group: s.g.cfg.Group, key: s.key, from: least.applied}, s.StateMemory().ReserveLoad)
	if p.status == statusNoShard && p.next >= least.applied { // a later Raft entry drops the shard, so its state is not needed
		return least.untilDropped(), nil
	}
	if err != nil {
		return checkpoint{}, err
	}
	return checkpointOf(state)
}

// repairState fetches lost state from a peer. The new state may be ahead of the log. The caller holds s.mu.
func (s *shard) repairState(ctx context.Context) error {
	if !s.lostState.Load() {
		return nil
	}
	s.positionMu.Lock()
	least := checkpoint{s.State(), s.applied.Load()}
	s.positionMu.Unlock()
	if err := s.StateMemory().CheckRetry(s.fetchErr); err != nil {
		return err
	}
	c, err := s.fetchCheckpoint(ctx, "", least)
	if s.fetchErr = err; err != nil {
		return err
	}
	return s.restoreCheckpoint(c)
}

// checkpointToInstall returns the checkpoint to install for manifest entry e. The checkpoint may be newer than e.
func (s *shard) checkpointToInstall(ctx context.Context, e *manifestEntry, sender string) (checkpoint, error) {
	s.positionMu.Lock()
	own := checkpoint{s.State(), s.applied.Load()}
	revision, unloaded := own.Tables.Revision(), s.notLoaded() != nil && own.Tables == nil
	if unloaded {
		revision = s.backlog.revision
	}
	s.positionMu.Unlock()
	fetch := s.lostState.Load() || revision < e.revision
	s.staysUnloaded = unloaded && !fetch
	switch {
	case fetch:
		return s.fetchCheckpoint(ctx, sender, e.checkpoint(nil))
	case revision == e.revision:
		return e.checkpoint(own.Tables), nil
	}
	return own, nil
}
