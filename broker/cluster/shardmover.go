package cluster

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/base/sleep"
)

// maxConcurrentCopies limits the shards that this broker copies at a time. Further moves wait.
const maxConcurrentCopies = 8

// ErrNoSpace is wrapped by the error of Config.MoveShard if the shard does not fit on this broker's disk.
var ErrNoSpace = errors.New("not enough disk space")

// ErrOutrun is wrapped by the error of Config.MoveShard if the shard is written faster than this broker can copy it.
var ErrOutrun = errors.New("the shard is written faster than it can be copied")

// outrunPause is the delay before a move that failed with ErrOutrun is attempted again. Cancelling the move instead
// would remove the cause from the status, and a drain would begin the move again at once.
const outrunPause = 10 * time.Minute

// MoveProgress describes a Durable shard that is moving to this broker.
type MoveProgress struct {
	ShardMove

	// Copied and Total are in bytes. Total grows while the shard is written, and is 0 until the copy has begun.
	Copied, Total int64
	// Err is the error of the last attempt. It is nil if none has failed, or if the copy has advanced since.
	Err error
}

// shardMover migrates unreplicated durable shards to this broker. Pending migrations are stored in the catalog, so they
// resume after a restart.
type shardMover struct {
	c     *Cluster
	slots chan struct{} // holds a value for each copy in progress

	mu    sync.Mutex
	moves map[shardKey]*incomingMove

	cancel context.CancelFunc
	done   chan struct{}
}

// incomingMove is a migration that has a goroutine.
type incomingMove struct {
	progress MoveProgress // guarded by shardMover.mu
	cancel   context.CancelFunc
}

// shardKey identifies a shard of one stream incarnation in one owner epoch.
type shardKey struct {
	incarnation string
	shard       uint32
	ownerEpoch  uint64
}

func newShardMover(c *Cluster) *shardMover {
	return &shardMover{c: c, slots: make(chan struct{}, maxConcurrentCopies), moves: make(map[shardKey]*incomingMove)}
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

// run starts a goroutine for each migration to this broker, and cancels it when the catalog no longer lists the migration.
func (m *shardMover) run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	for {
		changed := m.c.Changed()
		wanted := m.incomingMoves()
		m.mu.Lock()
		for key, in := range m.moves {
			if _, ok := wanted[key]; !ok {
				in.cancel()
				delete(m.moves, key)
			}
		}
		for key, move := range wanted {
			if m.moves[key] == nil {
				moveCtx, cancel := context.WithCancel(ctx)
				in := &incomingMove{progress: MoveProgress{ShardMove: move}, cancel: cancel}
				m.moves[key] = in
				tasks.Go(func() { m.migrate(moveCtx, move, in) })
			}
		}
		m.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		if sleep.For(ctx, debounceDelay) != nil {
			return
		}
	}
}

// incomingMoves returns the durable shards that are to be migrated to this broker.
func (m *shardMover) incomingMoves() map[shardKey]ShardMove {
	out := make(map[shardKey]ShardMove)
	for e := range m.c.State().Unsettled() {
		if e.Spec.Durability == catalog.Memory || e.Deleting {
			continue
		}
		for i, p := range e.Places {
			if p.Moving == m.c.cfg.Self.Node && p.Owner != p.Moving {
				out[shardKey{e.Incarnation, uint32(i), p.Epoch}] = ShardMove{Entry: *e, Shard: uint32(i), From: p.Owner, Epoch: p.Epoch}
			}
		}
	}
	return out
}

// migrate repeats attempts to move a shard until one succeeds or ctx ends.
func (m *shardMover) migrate(ctx context.Context, move ShardMove, in *incomingMove) {
	log := m.c.cfg.Log.With("stream", move.Entry.Spec.Name.String(), "shard", move.Shard, "from", move.From)
	log.Info("migrating a shard to this broker")
	move.Progress = func(copied, total int64) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if copied > in.progress.Copied {
			in.progress.Err = nil
		}
		in.progress.Copied, in.progress.Total = copied, total
	}
	began, timings := time.Now(), m.c.cfg.Timings
	for delays := sleep.Doubling(timings.Retry, timings.Exchange); ; {
		err := m.attempt(ctx, move)
		if err != nil && ctx.Err() != nil {
			return
		}
		m.mu.Lock()
		in.progress.Err = err
		m.mu.Unlock()
		if err == nil {
			log.Info("migrated a shard to this broker", "took", time.Since(began))
			return
		}
		log.Warn("failed to migrate a shard to this broker; retrying", "error", err)
		delay := delays.NextBackOff()
		if errors.Is(err, ErrOutrun) {
			delay, delays = outrunPause, sleep.Doubling(timings.Exchange, timings.Exchange)
		}
		if sleep.For(ctx, jittered(delay)) != nil {
			return
		}
	}
}

// attempt copies one shard and makes this broker its owner.
func (m *shardMover) attempt(ctx context.Context, move ShardMove) error {
	select {
	case m.slots <- struct{}{}:
		defer func() { <-m.slots }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := m.c.cfg.MoveShard(ctx, move); err != nil {
		return err
	}
	r, err := m.c.Propose(ctx, catalog.FinishMove{MoveShard: catalog.MoveShard{
		Name: move.Entry.Spec.Name, Incarnation: move.Entry.Incarnation, Shard: move.Shard, Epoch: move.Epoch, To: m.c.cfg.Self.Node,
	}})
	return cmp.Or(err, r.Err)
}

// IncomingMoves returns the Durable shards that are moving to this broker, ordered by stream and shard.
func (c *Cluster) IncomingMoves() []MoveProgress {
	m := c.mover
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []MoveProgress
	for _, in := range m.moves {
		out = append(out, in.progress)
	}
	slices.SortFunc(out, func(a, b MoveProgress) int {
		return cmp.Or(strings.Compare(a.Entry.Spec.Name.String(), b.Entry.Spec.Name.String()), cmp.Compare(a.Shard, b.Shard))
	})
	return out
}

// failedMoves lists the incoming shards whose last migration attempt failed.
func (m *shardMover) failedMoves() []moveReport {
	var out []moveReport
	for _, p := range m.c.IncomingMoves() {
		if p.Err != nil && len(out) < maxReportedMoves {
			out = append(out, moveReport{Stream: p.Entry.Spec.Name.String(), Shard: p.Shard, From: p.From, Error: moveNote(p.Err)})
		}
	}
	return out
}

// internalPrefix matches the parts of an error that name a package, a peer call or a generic error code.
var internalPrefix = regexp.MustCompile(`(^|: )(?:(?:broker|peer|cluster|replica|stream|seglog|catalog|internal|call \S+ to \S+): )+`)

// moveNote describes the error of a move for an administrator.
func moveNote(err error) string { return internalPrefix.ReplaceAllString(err.Error(), "$1") }

// maxReportedMoves limits the number of failed migrations in a status report. Further failures are omitted.
const maxReportedMoves = 20
