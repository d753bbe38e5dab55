package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/broker/catalog"
)

// shardMover migrates unreplicated durable shards to this broker, one at a time. Pending migrations are stored
// in the catalog, so they resume after a restart.
type shardMover struct {
	c *Cluster

	mu         sync.Mutex
	lastErrors map[shardKey]string // error of each shard's last failed attempt

	cancel context.CancelFunc
	done   chan struct{}
}

// shardKey identifies a shard of one stream incarnation.
type shardKey struct {
	incarnation string
	shard       uint32
}

func newShardMover(c *Cluster) *shardMover {
	return &shardMover{c: c, lastErrors: make(map[shardKey]string)}
}

func (m *shardMover) start() {
	if m.c.cfg.MoveShard == nil {
		return
	}
	ctx, cancel := context.WithCancel(m.c.ctx)
	m.cancel, m.done = cancel, make(chan struct{})
	m.c.wg.Go(func() {
		defer close(m.done)
		m.run(ctx)
	})
}

func (m *shardMover) stop() {
	if m.cancel != nil {
		m.cancel()
		<-m.done
	}
}

func (m *shardMover) run(ctx context.Context) {
	for {
		changed := m.c.Changed()
		failures := 0
		incoming := m.incomingMoves()
		for _, move := range incoming {
			if ctx.Err() != nil {
				return
			}
			if err := m.migrate(ctx, move); err != nil && ctx.Err() == nil {
				failures++
				m.c.cfg.Log.Warn("failed to migrate a shard to this broker; retrying", "stream", move.Entry.Spec.Name.String(), "shard", move.Shard,
					"from", move.From, "error", err)
			}
		}
		m.pruneFailures(incoming)
		var retry <-chan time.Time
		if failures > 0 {
			retry = time.After(jittered(m.c.cfg.Timings.Exchange))
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
		}
		if !debounce(ctx) {
			return
		}
	}
}

// incomingMoves returns the durable shards that are to be migrated to this broker.
func (m *shardMover) incomingMoves() []ShardMove {
	var out []ShardMove
	for e := range m.c.State().Unsettled() {
		if e.Spec.Durability == catalog.Memory || e.Deleting {
			continue
		}
		for i, p := range e.Places {
			if p.Moving == m.c.cfg.Self.Node && p.Owner != p.Moving {
				out = append(out, ShardMove{Entry: *e, Shard: uint32(i), From: p.Owner, Epoch: p.Epoch})
			}
		}
	}
	return out
}

// migrate copies one shard and makes this broker its owner.
func (m *shardMover) migrate(ctx context.Context, move ShardMove) error {
	c := m.c
	key := shardKey{move.Entry.Incarnation, move.Shard}
	began := time.Now()
	c.cfg.Log.Info("migrating a shard to this broker", "stream", move.Entry.Spec.Name.String(), "shard", move.Shard, "from", move.From)
	err := c.cfg.MoveShard(ctx, move)
	if err == nil {
		err = c.proposeIgnoringStale(ctx, catalog.FinishMove{MoveShard: catalog.MoveShard{
			Name: move.Entry.Spec.Name, Incarnation: move.Entry.Incarnation, Shard: move.Shard, Epoch: move.Epoch, To: c.cfg.Self.Node,
		}})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		m.lastErrors[key] = err.Error()
		return fmt.Errorf("cluster: move shard: %w", err)
	}
	delete(m.lastErrors, key)
	c.cfg.Log.Info("migrated a shard to this broker", "stream", move.Entry.Spec.Name.String(), "shard", move.Shard, "took", time.Since(began))
	return nil
}

// pruneFailures discards the recorded errors of shards that are no longer being migrated to this broker.
func (m *shardMover) pruneFailures(incoming []ShardMove) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key := range m.lastErrors {
		if !slices.ContainsFunc(incoming, func(s ShardMove) bool { return key == shardKey{s.Entry.Incarnation, s.Shard} }) {
			delete(m.lastErrors, key)
		}
	}
}

// failedMoves lists the incoming shards whose last migration attempt failed.
func (m *shardMover) failedMoves() []moveReport {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.lastErrors) == 0 {
		return nil
	}
	var out []moveReport
	for _, s := range m.incomingMoves() {
		if reason, ok := m.lastErrors[shardKey{s.Entry.Incarnation, s.Shard}]; ok && len(out) < maxReportedMoves {
			out = append(out, moveReport{Stream: s.Entry.Spec.Name.String(), Shard: s.Shard, From: s.From, Error: reason})
		}
	}
	slices.SortFunc(out, func(a, b moveReport) int { return strings.Compare(a.Stream, b.Stream) })
	return out
}

// maxReportedMoves limits the number of failed migrations in a status report. Further failures are omitted.
const maxReportedMoves = 20
