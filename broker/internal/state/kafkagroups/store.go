package kafkagroups

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// storeTimeout limits a call of the Store, and a request's wait for one.
	storeTimeout = 5 * time.Second
	// batchBytes is the size at which a write accepts no further group. With the largest group, it fits in a command.
	batchBytes = 32 << 10
	// minWritePause and writeBytesPerSecond limit the load that rebalances put on the catalog.
	minWritePause       = 10 * time.Millisecond
	writeBytesPerSecond = 1 << 20
)

// Store is the catalog in which a coordinator stores membership.
type Store struct {
	// State returns the local catalog without blocking.
	State func() *catalog.State
	// Sync waits until State includes every earlier write that can still succeed. It is nil if State always does.
	Sync func(context.Context) error
	// Write applies a command durably, unless the coordinator's term has ended.
	Write func(ctx context.Context, term uint64, cmd catalog.StoreKafkaGroups) error
	// DiskFull reports whether the remaining disk space is reserved for administration.
	DiskFull func() bool
}

func (k groupKey) record() catalog.KafkaGroup {
	return catalog.KafkaGroup{Tenant: k.Tenant, Key: []byte(k.Namespace.Namespace + "/" + k.name)}
}

func keyOf(g *catalog.KafkaGroup) groupKey {
	namespace, name, _ := strings.Cut(string(g.Key), "/")
	return groupKey{Namespace{g.Tenant, namespace}, name}
}

func groupAttr(g *catalog.KafkaGroup) slog.Attr {
	return slog.String("group", g.Tenant+"/"+string(g.Key))
}

// writePause returns the delay after a write. It leaves the catalog at least half of the time for other changes.
func writePause(size int, took time.Duration) time.Duration {
	return max(minWritePause, took, time.Duration(size)*time.Second/writeBytesPerSecond)
}

// Run loads the groups in each term and stores their changes, one write at a time, until ctx ends.
func (c *Coordinator) Run(ctx context.Context) {
	w, tick := storeWorker{c: c}, time.Tick(termCheckInterval)
	for {
		work, next := c.work, tick
		if pause := w.step(ctx); pause > 0 {
			work, next = nil, time.After(pause)
		}
		select {
		case <-ctx.Done():
			return
		case <-work:
		case <-next:
		}
	}
}

func (c *Coordinator) wakeWorker() { sleep.Wake(c.work) }

// storeWorker is the state of Run.
type storeWorker struct {
	c       *Coordinator
	encoder snapshotEncoder
	failed  bool // whether the last call of the Store failed
}

// step loads or writes once. It returns the delay before the next step, or 0 if there was nothing to do.
func (w *storeWorker) step(ctx context.Context) (pause time.Duration) {
	c := w.c
	leads := c.lock()
	term, b, wanted := c.term, c.backlog, c.wanted
	idle := b != nil && len(b.keys) == 0
	c.mu.Unlock()
	if !leads || idle || b == nil && !wanted && !hasGroups(c.store.State()) {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	start, size := time.Now(), 0
	var err error
	if c.store.Sync != nil && (b == nil || w.failed) { // a write that timed out can still be applied
		err = c.store.Sync(ctx)
	}
	switch {
	case err != nil:
	case b == nil:
		c.load(term)
	default:
		size, err = w.write(ctx, term, b)
	}
	c.background.Report(background.KafkaMembers, "the coordinator", err)
	if err != nil && !w.failed {
		c.log.Warn("failed to load or store the members of Kafka groups; rebalances wait for a retry", slog.Any("error", err))
	}
	if w.failed = err != nil; w.failed {
		return termCheckInterval
	}
	return writePause(size, time.Since(start))
}

func hasGroups(st *catalog.State) bool {
	for range st.KafkaGroups() {
		return true
	}
	return false
}

// load restores the stored groups and starts to serve requests, unless the term has ended.
func (c *Coordinator) load(term uint64) {
	leads := c.lock()
	defer c.mu.Unlock()
	if !leads || c.term != term {
		return
	}
	c.backlog = newBacklog()
	for record := range c.store.State().KafkaGroups() {
		now := time.Now()
		g, err := restoreGroup(record.Data, now)
		e := &entry{group: g, key: keyOf(record), coordinatorEpoch: c.coordinatorEpoch}
		if err == nil && g.bytes > c.free(e) {
			err = errors.New("the memory limit of Kafka groups is reached")
		}
		if err != nil {
			c.log.Warn("failed to restore a Kafka group; its members must rejoin", groupAttr(record), slog.Any("error", err))
			c.backlog.add(e.key)
			continue
		}
		c.groups.add(e)
		c.update(e, now, func() {})
	}
	c.progress.Notify()
}

// takeSnapshot takes the next group of a backlog. The snapshot is nil if the group has no members.
func (c *Coordinator) takeSnapshot(b *backlog) (key groupKey, s *snapshot, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.backlog != b { // the groups were forgotten, not emptied
		return key, nil, false
	}
	key, ok = b.take()
	if e := c.groups.get(key); ok && e != nil && len(e.members) > 0 {
		s = e.snapshot()
	}
	return key, s, ok
}

// write stores the first groups of a backlog and returns their size. It deletes a group that cannot be stored, which then
// continues in memory.
func (w *storeWorker) write(ctx context.Context, term uint64, b *backlog) (size int, err error) {
	c, st := w.c, w.c.store.State()
	var cmd catalog.StoreKafkaGroups
	var stable []catalog.KafkaGroup
	inBatch := make(map[groupKey]bool)
	for discarded := 0; size+discarded < batchBytes; { // encoding discarded data also uses up the timeout
		key, s, ok := c.takeSnapshot(b)
		if !ok {
			break
		}
		record := key.record()
		if s != nil && st.StoresKafkaGroups() {
			if s.State == StateStable {
				stable = append(stable, record)
			}
			if record.Data = w.encoder.encode(s); record.Size() > catalog.MaxKafkaGroupBytes || c.store.DiskFull() {
				discarded, record.Data = discarded+len(record.Data), nil
			}
		}
		if size += record.Size(); record.Data != nil || inBatch[key] || st.HasKafkaGroup(record) {
			cmd.Groups, inBatch[key] = append(cmd.Groups, record), true
		}
	}
	if len(cmd.Groups) > 0 {
		err = c.store.Write(ctx, term, cmd)
	}
	for _, record := range stable {
		if err == nil && !c.store.State().HasKafkaGroup(record) {
			c.log.Warn("a size limit or a full disk prevents storing a Kafka group; its members must rejoin if the coordinator changes", groupAttr(&record))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	b.finish(err == nil)
	c.progress.Notify()
	return size, err
}

// await calls done with mu held, at first and after each load or write, until it returns true. It returns a Kafka error
// code if the wait ends first or this broker is not the coordinator.
func (c *Coordinator) await(ctx context.Context, done func() bool) int16 {
	for end := time.Now().Add(storeTimeout); ; {
		leads := c.lock()
		finished, progress := leads && done(), c.progress.Next()
		c.mu.Unlock()
		switch {
		case !leads:
			return codeNotCoordinator
		case finished:
			return 0
		}
		select {
		case <-progress:
		case <-time.After(time.Until(end)):
			return codeCoordinatorNotAvailable
		case <-ctx.Done():
			return codeCoordinatorNotAvailable
		}
	}
}

// whenLoaded calls f with mu held once the term's groups are loaded. It fails like await.
func (c *Coordinator) whenLoaded(ctx context.Context, f func()) int16 {
	return c.await(ctx, func() bool {
		if c.wanted = c.backlog == nil; c.wanted {
			c.wakeWorker()
			return false
		}
		f()
		return true
	})
}
