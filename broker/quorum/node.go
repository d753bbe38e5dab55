package quorum

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/iolock"
	"felix.dev/felix/internal/base/sleep"
)

// Node runs this broker's replicas of all groups. It is safe for concurrent use.
type Node struct {
	cfg    NodeConfig
	self   string
	dialer dialer
	// openEntryStore opens a group's entries in the write-ahead log.
	openEntryStore func(key string) (entryStore, error)

	startedAt  time.Time
	watchClock atomic.Int64    // the watchdogs' time in nanoseconds, which excludes process pauses
	tickDue    atomic.Int64    // when tickLoop should wake next, in nanoseconds since startedAt; 0 before it starts
	lateTicks  graceMeter      // the grace period for the delays of tickLoop
	pauses     graceMeter      // the same for single pauses
	ctx        context.Context // canceled by Close
	cancel     context.CancelFunc
	inbound    inboundConns

	processID   uint64                       // random id that distinguishes this Node from other runs of the server
	quarantined atomic.Pointer[[]Divergence] // the result of Quarantined; written under scanMu
	scanMu      iolock.Mutex

	running sync.WaitGroup // goroutines started by spawn
	serving sync.WaitGroup // handlers of inbound connections

	mu     sync.Mutex
	groups map[uint32]*Group // open groups; the value is nil while a group is being opened or removed
	links  map[Server]*link
	conns  map[net.Conn]struct{}
	closed bool
}

// GroupConfig configures one group's replica.
type GroupConfig struct {
	Machine Machine
	// Bootstrap lists the group's initial voters, and is ignored if this server already has state for the group. Every
	// initial voter may be given the same list. To join an existing group, leave Bootstrap empty and have the leader
	// add this server.
	Bootstrap []Server
	// MinTerm is a term that the group is known to have reached. A replica that opens empty rejects leaders of earlier
	// terms. Set it if this server may have deleted a replica of the group before.
	MinTerm uint64
	// ForceSoleVoter makes this server the only member without the consent of a majority. Entries that this server
	// lacks are lost. The caller must ensure that the other members never reach this server again.
	ForceSoleVoter bool
	// OnLeader, if set, is called when this server gains or loses the leadership, in order, from one goroutine. It must
	// return promptly. A new leader must call Group.Ready before it serves requests.
	OnLeader func(Leadership)
	// OnDiverged, if not nil, is called once when State.Diverged becomes true. It must not block.
	OnDiverged func()
}

const maxGroupID = 1<<32 - 1

// keyPrefix is the prefix of the groups' keys in the write-ahead log.
const keyPrefix = "raft/"

func logKey(id uint32) string { return keyPrefix + strconv.FormatUint(uint64(id), 10) }

// NewNode creates a node with no open groups, and finishes any removals that a crash interrupted.
func NewNode(cfg NodeConfig) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := checkRaftLibrary(); err != nil {
		return nil, err
	}
	log := cfg.WAL
	n := newNode(cfg, cfg.Peer, func(key string) (entryStore, error) { return log.Entries(key) })
	if err := n.start(); err != nil {
		return nil, err
	}
	cfg.Peer.Handle(peer.KindRaft, n.serve)
	return n, nil
}

func newNode(cfg NodeConfig, d dialer, entriesOf func(string) (entryStore, error)) *Node {
	cfg.setDefaults()
	n := &Node{
		cfg: cfg, self: cfg.Self.String(), dialer: d, openEntryStore: entriesOf, startedAt: time.Now(), processID: randomID(),
		inbound: inboundConns{open: map[inboundKey]*inbound{}, disconnected: map[Server]time.Time{}},
		groups:  map[uint32]*Group{}, links: map[Server]*link{}, conns: map[net.Conn]struct{}{},
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	return n
}

func (n *Node) start() error {
	if err := vfs.MkdirAllSync(n.cfg.FS, n.cfg.Dir, 0o700); err != nil {
		return fmt.Errorf("quorum: %w", err)
	}
	if err := n.finishRemovals(); err != nil {
		return err
	}
	if err := n.scanQuarantine(); err != nil {
		n.cfg.Log.Warn("cannot list quarantined replicas", "err", err)
	}
	n.spawn(n.tickLoop)
	n.spawn(n.recheckLoop)
	return nil
}

// spawn starts a goroutine that Close waits for. It returns false when the node has closed.
func (n *Node) spawn(f func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.running.Go(f)
	return true
}

func (n *Node) randomDuration(below time.Duration) time.Duration {
	return rand.N(max(below, 1)) //nolint:gosec // election jitter is not security-sensitive
}

// Group returns the open group with the given ID, or nil if there is none.
func (n *Node) Group(id uint32) *Group {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.groups[id]
}

func (n *Node) openGroups() []*Group {
	n.mu.Lock()
	defer n.mu.Unlock()
	list := make([]*Group, 0, len(n.groups))
	for _, g := range n.groups {
		if g != nil {
			list = append(list, g)
		}
	}
	return list
}

// tickLoop runs every group's periodic work: the watchdog, the failure detector, flushing the commit index,
// proposal timeouts, snapshots and deferred compaction. It also wakes for a failure detector's deadline between ticks.
func (n *Node) tickLoop() {
	last := n.startedAt
	for wait := n.untilTick(); n.sleepMeasured(wait); {
		now := time.Now()
		wait = noDeadline
		n.advanceClock(now.Sub(last))
		last = now
		for _, g := range n.openGroups() {
			g.watchdog.check(now)
			wait = min(wait, g.detectFailure(now))
			g.commitFile.flushSoon(now)
			g.proposals.expire(now.Add(-n.cfg.ProposeTimeout - n.ownGrace(now)))
			entries, bytes := g.log.sinceSnapshot()
			if n.cfg.snapshotDue(entries, bytes, g.fsm.snapshotCost.Load()) {
				g.snapshotSoon()
			} else if g.log.compactionOverdue(now) {
				g.compactSoon()
			}
		}
		wait = min(wait, n.untilTick())
	}
}

// sleepMeasured records how late tickLoop has finished its previous round, and then sleeps. It returns false when the
// node closes.
func (n *Node) sleepMeasured(wait time.Duration) bool {
	now := time.Now()
	n.observeTick(n.tickDelay(now), now)
	n.tickDue.Store(int64(now.Sub(n.startedAt) + wait))
	return sleep.For(n.ctx, wait) == nil
}

// advanceClock adds the time between two ticks to the watchdogs' clock. A much longer gap than expected means
// that this process was paused, and pending operations may have finished meanwhile, so the gap is capped.
func (n *Node) advanceClock(gap time.Duration) {
	n.watchClock.Add(int64(min(gap, 3*n.cfg.Timings.tickInterval())))
}

// Pressure implements wal.Config.Pressure. It makes the groups with the given keys snapshot and compact, so that the
// write-ahead log can delete files. It does not wait for the groups.
func (n *Node) Pressure(keys []string) {
	for _, key := range keys {
		if g := n.groupOf(key); g != nil {
			g.relievePressure()
		}
	}
}

// Reclaim implements wal.Config.Reclaim. The pins map gives, for each group's key, the index up to which to compact the
// log. Entries that a follower needs after a snapshot install are retained. Reclaim does not wait.
func (n *Node) Reclaim(pins map[string]uint64) {
	for key, index := range pins {
		if g := n.groupOf(key); g != nil {
			g.compactInBackground(index, "log compaction failed and will be retried")
		}
	}
}

// groupOf returns the open group that has the given write-ahead log key, or nil.
func (n *Node) groupOf(key string) *Group {
	text, ours := strings.CutPrefix(key, keyPrefix)
	id, err := strconv.ParseUint(text, 10, 32)
	if !ours || err != nil {
		return nil
	}
	return n.Group(uint32(id))
}

// Close transfers all leaderships and closes every group. If ctx ends first, it returns an error and blocked
// groups finish closing in the background.
func (n *Node) Close(ctx context.Context) error {
	var mu sync.Mutex
	var errs []error
	var closing sync.WaitGroup
	for _, g := range n.openGroups() {
		closing.Go(func() {
			if err := g.Close(ctx); err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, err)
			}
		})
	}
	closing.Wait()
	n.mu.Lock()
	n.closed = true
	links := make([]*link, 0, len(n.links))
	for _, l := range n.links {
		links = append(links, l)
	}
	for c := range n.conns {
		_ = c.Close() // closing unblocks the connection's reader
	}
	n.mu.Unlock()
	n.cancel()
	for _, l := range links {
		l.close()
	}
	ended := make(chan struct{})
	go func() {
		n.running.Wait()
		n.serving.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
		errs = append(errs, fmt.Errorf("quorum: shutdown is still waiting for storage: %w", ctx.Err()))
	}
	return errors.Join(errs...)
}
