package monitor

import (
	"log/slog"
	"sync/atomic"
	"time"

	"felix.dev/felix/internal/rules/problem"
)

// Interval is the time between two calls of Observe.
const Interval = 5 * time.Second

// reminderInterval is the time between two warnings about the same certificate problem.
const reminderInterval = 24 * time.Hour

// Monitor has the problems of one broker.
type Monitor struct {
	facts func() *problem.Facts
	log   *slog.Logger

	history atomic.Pointer[problem.History]
	last    atomic.Pointer[problem.List]
	warned  map[problem.Problem]time.Time // when each current certificate problem was logged; used only by Observe
}

// New returns a Monitor without problems. facts must not block.
func New(facts func() *problem.Facts, log *slog.Logger) *Monitor {
	m := &Monitor{facts: facts, log: log}
	m.history.Store(new(problem.History))
	m.last.Store(new(problem.List))
	return m
}

// Observe updates the list, counts Interval towards the delay of each finding, and returns the facts that it used.
// Calls must not overlap.
func (m *Monitor) Observe() *problem.Facts {
	facts := m.facts()
	found := problem.Find(facts)
	history := m.history.Load().Observe(found, Interval)
	m.history.Store(&history)
	m.last.Store(new(found.List(history)))
	m.warnAboutCertificates(facts)
	return facts
}

// Current updates and returns the list.
func (m *Monitor) Current() problem.List {
	list := problem.Find(m.facts()).List(*m.history.Load())
	m.last.Store(&list)
	return list
}

// Last returns the list that was found last.
func (m *Monitor) Last() problem.List { return *m.last.Load() }

// warnAboutCertificates logs the problems of this broker's certificates. Every other problem begins with a failure that
// is logged where it occurs.
func (m *Monitor) warnAboutCertificates(facts *problem.Facts) {
	warned := map[problem.Problem]time.Time{}
	for _, n := range problem.Find(facts.Own()) {
		if n.Check != problem.CheckCertificate {
			continue
		}
		at, known := m.warned[n.Problem]
		if !known || time.Since(at) >= reminderInterval {
			at = time.Now()
			m.log.Warn("certificate "+n.Message, slog.String("object", n.Object))
		}
		warned[n.Problem] = at
	}
	m.warned = warned
}
