package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/copy/mirror"
	"felix.dev/felix/internal/testkit"
)

type mirrorCommand struct {
	name string
	run  func(*mirror.Mirror, context.Context, admin.Name) error
}

var (
	promoteCommand = mirrorCommand{"promote", (*mirror.Mirror).Promote}
	forceCommand   = mirrorCommand{"promote --force", (*mirror.Mirror).ForcePromote}
	drillCommand   = mirrorCommand{"promote --force --keep-source", func(m *mirror.Mirror, ctx context.Context, name admin.Name) error {
		m.KeepSource = true
		return m.ForcePromote(ctx, name)
	}}
	fenceCommand  = mirrorCommand{"fence", (*mirror.Mirror).Fence}
	resyncCommand = mirrorCommand{"resync", (*mirror.Mirror).Resync}
)

// attempt runs a command until its nth mutating request. Sometimes a broker fails meanwhile.
func (m *mirrored) attempt(command mirrorCommand, target *site, n int) error {
	ctx, cancel := context.WithTimeout(m.t.Context(), 2*time.Second)
	defer cancel()
	crash, result := &crashPoint{cancel: cancel}, make(chan error, 1)
	crash.remaining.Store(int64(n))
	go func() { result <- command.run(m.mirrorTo(target, crash), ctx, adminName(tableStream)) }()
	if m.oneIn(8) {
		m.pause(time.Duration(n+2) * 20 * time.Millisecond)
		s := pick(m.run, m.sites...)
		if victim := s.victim(); victim != nil {
			s.hit(victim, pick(m.run, "kill", "power off", "blackout"), true)
		}
	}
	err := <-result
	target.logf("%s until request %d: error %v", command.name, n, err)
	return err
}

// complete interrupts a command at later and later requests. If faults block it, it must succeed once they are healed.
func (m *mirrored) complete(command mirrorCommand, target *site, between func()) {
	for n, began := 1, time.Now(); time.Since(began) < 6*time.Second; {
		if err := m.attempt(command, target, n); err == nil {
			return
		} else if errors.Is(err, context.Canceled) || errors.Is(err, errLink) {
			n += 1 + m.rand.IntN(1+n/2)
		}
		if m.pause(pick(m.run, time.Millisecond, 400*time.Millisecond)); m.oneIn(8) {
			between()
		}
	}
	m.setLink(linkUp)
	m.settleSites()
	target.within(syncLimit, command.name+" in "+target.label, func(ctx context.Context) error {
		return command.run(m.mirrorTo(target, nil), ctx, m.spec.Name)
	})
	target.logf("%s has succeeded", command.name)
}

func (m *mirrored) setRoles(primary *site, switching bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.roles = roles{primary: primary, turn: m.turn + 1, switching: switching}
}

// buildBacklog lets groups and compaction overtake the standby's log. Each Kafka producer then repeats one batch until
// after the next promotion, although the standby can receive that batch without its sequence.
func (m *mirrored) buildBacklog() {
	m.pause(time.Second)
	m.setLink(linkCongested)
	m.pause(2 * time.Second)
	m.clients.repeating.Store(m.spec.Compaction.Enabled)
	m.pause(4 * time.Second)
	m.injectFault()
	m.changeEitherSite()
}

// switchSites is a planned promotion, during which the clients continue.
func (m *mirrored) switchSites() {
	if m.setLink(pick(m.run, linkUp, linkUp, linkLossy)); m.oneIn(2) {
		m.settleSites()
	}
	m.setRoles(m.primary, true)
	m.complete(promoteCommand, m.primary.other, m.changeEitherSite)
	m.setRoles(m.primary.other, false)
	m.clients.repeating.Store(false)
	m.pause(pick(m.run, time.Millisecond, 2*time.Second))
}

// forcePromotion promotes the standby while the source accepts writes and the mirror copies them. It becomes a
// failover only after the writers have finished, because the mirrors then make the source read-only.
func (m *mirrored) forcePromotion() {
	m.startClients(m.primary)
	m.setLink(pick(m.run, linkLossy, linkDown))
	m.injectFault()
	m.pause(4 * time.Second)
	m.setLink(pick(m.run, linkUp, linkLossy))
	m.complete(drillCommand, m.primary.other, m.restartProcess)
	m.settleSites()
	m.clients.stop()
	m.complete(forceCommand, m.primary.other, m.restartProcess)
	m.settleSites()
	m.continueIn(m.primary.other)
}

// forceInterruptedPromotion abandons a planned promotion in favor of a site that it has left as a standby.
func (m *mirrored) forceInterruptedPromotion() {
	m.setLink(linkDown)
	m.writeFor(2 * time.Second)
	m.setLink(linkUp)
	_ = m.attempt(promoteCommand, m.primary.other, 1+m.rand.IntN(12)) // it may fail
	m.settleSites()
	winner := pick(m.run, m.sites...)
	if !winner.awaitStream().Mirror.Standby {
		winner = winner.other
	}
	m.complete(forceCommand, winner, m.restartProcess)
	m.settleSites()
	m.continueIn(winner)
}

// writeFor runs the clients against the primary.
func (m *mirrored) writeFor(d time.Duration) {
	m.startClients(m.primary)
	m.pause(d)
	m.clients.stop()
}

// continueIn checks a site after a forced promotion, and then resyncs the other one.
func (m *mirrored) continueIn(winner *site) {
	old, reads, shards := m.history, m.readSite(winner), winner.awaitStream().Shards
	for shard, r := range reads {
		h, seen := &old.shards[shard], m.clients.follows[shard][slices.Index(m.sites, winner)]
		r.end = max(r.end, seen.end)
		testkit.Must(m.t, h.checkStored(r))
		if lost := logEnd(h.log); lost > max(r.end, r.from) {
			_, err := winner.client.Subscribe(m.t.Context(), clientName(tableStream), client.SubscribeConfig{Shard: uint32(shard), Start: client.At(lost)})
			if !errors.Is(err, client.ErrTooOld) {
				m.t.Fatalf("resume at %d, after a lost record of %+v: got %v, want %v", lost, shards[shard], err, client.ErrTooOld)
			}
		}
	}
	source := m.primary
	m.setRoles(winner, false)
	m.branch(reads, false)
	m.setLink(linkUp)
	writable := source != winner && !source.awaitStream().Mirror.Standby
	if writable && m.oneIn(2) {
		m.complete(fenceCommand, winner, m.restartProcess)
		m.settleSites()
	}
	m.writeUnobserved()
	if writable {
		m.checkFormerSource(source, old, reads)
	}
	m.resync()
}

// checkFormerSource requires a source to have the old history. If the demotion of an abandoned promotion has arrived
// late, a shard that was copied completely may follow the promoted stream instead.
func (m *mirrored) checkFormerSource(source *site, old *mirrorHistory, copied []replay) {
	reads, role := m.readSite(source), source.awaitStream().Mirror
	demoted := role.Standby && role.Peer == source.other.awaitStream().Incarnation
	for i, r := range reads {
		h := &old.shards[i]
		end := logEnd(h.log)
		if demoted && r.end > end && i < len(copied) && max(copied[i].from, copied[i].end) >= end {
			h = &m.history.shards[i]
		} else {
			r = r.through(end)
		}
		testkit.Must(m.t, h.checkStored(r))
	}
}

func (m *mirrored) branch(reads []replay, reusesOffsets bool) {
	m.t.Helper()
	var err error
	m.history, err = m.history.branch(reads, reusesOffsets)
	testkit.Must(m.t, err)
}

// writeUnobserved runs the clients without those of the other site, which has another history.
func (m *mirrored) writeUnobserved() {
	m.diverged = true
	m.writeFor(4 * time.Second)
	m.diverged = false
}

func (m *mirrored) resync() {
	m.complete(resyncCommand, m.primary.other, m.restartProcess)
	m.settleSites()
}
