package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/broker/internal/ops/monitor"
	"felix.dev/felix/broker/kubeauth"
	"felix.dev/felix/broker/placement"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/internal/rules/problem"
)

// This file gathers the facts from which package problem finds what is wrong. Nothing here may wait for a disk or a
// peer, because a hung disk and a partition must be reported too.

// watchProblems starts the goroutine that maintains the list of problems, and shares this broker's facts with its peers.
func (b *Broker) watchProblems(context.Context) error {
	observe := func() {
		if b.relay == nil {
			b.blockedGroups.Observe(b.api.Grouped.Streams(), time.Now())
		}
		facts := b.problems.Observe()
		if b.member != nil {
			b.nodeInfo.SetProcess(facts.Own().Brokers[0].Process.Abridged())
		}
	}
	observe()
	b.tasks.Go(func() {
		ticker := time.NewTicker(monitor.Interval)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				if !b.leaving.Load() { // a broker that shuts down loses its view of the cluster
					observe()
				}
			case <-b.stopped:
				return
			}
		}
	})
	return nil
}

func (b *Broker) listProblems() admin.ProblemList {
	list := b.problems.Current()
	return admin.ProblemList{Problems: list.Problems, Omitted: list.Omitted()}
}

// platform returns Kubernetes if the operator runs this broker, which the audience of its tokens shows.
func (c *Config) platform() problem.Platform {
	if k := c.Auth.Kubernetes; k != nil {
		if _, _, ok := kubeauth.BrokerOf(k.Audience); ok {
			return problem.Kubernetes
		}
	}
	return problem.Hosts
}

// ownFacts returns the facts about this broker alone.
func (b *Broker) ownFacts() *problem.Facts {
	self := problem.Broker{Node: b.cfg.NodeID, Up: true, Process: b.processFacts()}
	return &problem.Facts{Now: time.Now(), Platform: b.cfg.platform(), Self: self.Node, Brokers: []problem.Broker{self}}
}

// allFacts is like ownFacts, and adds the rest of the cluster.
func (b *Broker) allFacts() *problem.Facts {
	own, m := b.ownFacts(), b.member
	if m == nil {
		return own
	}
	facts := m.clusterFacts.Last()
	facts.Now, facts.Platform = own.Now, own.Platform
	self, process := facts.EnsureRunning(own.Self), own.Brokers[0].Process
	process.MemoryFull = self.Process.MemoryFull // as placement measures it
	process.Links = m.links(facts.Brokers)
	self.Process = process
	return facts
}

// links returns the state of this broker's connections to the other brokers.
func (m *member) links(brokers []problem.Broker) (links []problem.Link) {
	for i := range brokers {
		to := &brokers[i]
		if to.Node == m.self.Node {
			continue
		}
		link := problem.Link{To: to.Node, Error: to.Trouble}
		if err := m.peers.DialError(to.Node); err != nil {
			link.Error = err.Error()
		}
		links = append(links, link)
	}
	return links
}

func (b *Broker) processFacts() problem.Process {
	sample, clock, state := b.nodeInfo.Report(), b.clock.Reading(), b.env.StateMemory.Report()
	memory := placement.BrokerLoad{StateLimit: state.StoredLimit, StateFree: state.Free()}
	p := problem.Process{
		Ready: b.ready(), Clock: clock.Describe(), Certificates: b.certificateFacts(), RetainedCopies: sample.RetainedCopies,
		Shards: adminapi.ShardFaults(b.impaired.Streams(), b.cfg.NodeID), MemoryFull: b.relay == nil && !memory.HasMemory(0),
		Disk: problem.Disk{
			Total: sample.Disk.Total - b.withheldBytes.Load(), Free: sample.Disk.Free,
			Full: sample.Disk.Full || b.reserve.Full(), Error: sample.Disk.Problem,
			Waiting: b.diskWatch.Waiting(), WALBlocked: state.WALBlocked, Shared: b.cfg.Dev,
		},
	}
	if b.wal != nil {
		if err := b.wal.Err(); errors.Is(err, wal.ErrPoisoned) {
			p.Disk.Poisoned = err.Error()
		}
	}
	for _, task := range b.failingTasks() {
		p.Failing = append(p.Failing, problem.Task{Name: task.Task, Text: task.String()})
	}
	notes, unwritable := b.databases.Notes(), b.databases.Unwritable()
	for _, file := range slices.Sorted(maps.Keys(notes)) {
		p.Databases = append(p.Databases, problem.Database{File: file, Text: notes[file], Unwritable: unwritable[file]})
	}
	b.addKeyFacts(&p)
	p.BlockedGroups = b.blockedGroups.Last()
	if m := b.member; m != nil {
		p.Ready = p.Ready && m.caughtUp.Load()
		p.CatalogAge, p.Quarantined = m.catalogAge(), int(m.quarantinedDirCount.Load())
	}
	if b.relay != nil {
		errs := b.relay.upstream.Relay.Trouble()
		for _, tenant := range slices.Sorted(maps.Keys(errs)) {
			p.Upstream = append(p.Upstream, fmt.Sprintf("tenant %s: %v", tenant, errs[tenant]))
		}
		_, p.Revocations = b.relay.upstream.Relay.RevocationStatus()
		if b.handOver != nil {
			p.HandOver = b.handOver.Status().Fault()
		}
	}
	return p
}

// failingTasks returns the background work that keeps failing.
func (b *Broker) failingTasks() (tasks []admin.FailingTask) {
	for _, f := range b.background.Failing() {
		tasks = append(tasks, admin.FailingTask{Task: string(f.Task), Count: f.Count, Subject: f.Subject, Since: f.Since.UTC(), Error: f.Error})
	}
	return tasks
}

// problemChecks returns the readiness checks that report this broker's findings. All are ready, because the broker still
// serves what it can, and may have the only copy of a shard.
func (b *Broker) problemChecks() (checks []admin.Check) {
	found := problem.Find(b.ownFacts())
	for _, c := range []struct {
		name   string
		always bool // whether the check is listed without a message
	}{
		{problem.CheckStreams, true},
		{problem.CheckCertificate, true},
		{problem.CheckKeys, true},
		{problem.CheckPostgres, false},
		{problem.CheckClock, false},
		{problem.CheckBackground, false},
		{problem.CheckDisk, false},
		{problem.CheckUpstream, b.relay != nil}, // tools recognize a relay by this check
		{problem.CheckRevocations, false},
	} {
		if message := found.Message(c.name); message != "" || c.always {
			checks = append(checks, admin.Check{Name: c.name, Ready: true, Message: message})
		}
	}
	return checks
}

// problemCheck returns one of the problemChecks.
func (b *Broker) problemCheck(name string) admin.Check {
	return admin.Check{Name: name, Ready: true, Message: problem.Find(b.ownFacts()).Message(name)}
}
