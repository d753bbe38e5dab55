package adminapi

import (
	"cmp"
	"fmt"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/rules/problem"
)

// SelectImpaired selects the streams that ShardFaults, ShardHealth and nodeinfo.Disk need on the broker whose node id is
// self. It includes every stream in PostgreSQL, because a database's failure does not change its shards.
func SelectImpaired(streams *registry.Registry, self string) *registry.Selection {
	return streams.Select(func(s *registry.Stream) bool {
		if s.Entry.Spec.Durability == catalog.Postgres {
			return true
		}
		for i := range int(s.Entry.Spec.Shards) {
			if st := s.Status(i); problemOf(&st) != nil || isUnserved(s.Entry, &st, self) {
				return true
			}
		}
		return false
	})
}

// ShardFaults returns those of the streams that fail on this broker, whose node id is self.
func ShardFaults(streams []*registry.Stream, self string) (faults []problem.Faults) {
	var seen []problem.Fault // the faults of the current stream
	for _, s := range streams {
		seen = seen[:0]
		for i := range int(s.Entry.Spec.Shards) {
			st := s.Status(i)
			p, fault := problemOf(&st), problem.FaultUnserved
			if p != nil {
				fault = p.Fault
			} else if !isUnserved(s.Entry, &st, self) {
				continue
			}
			if slices.Contains(seen, fault) {
				continue
			}
			seen = append(seen, fault)
			at := slices.IndexFunc(faults, func(f problem.Faults) bool { return f.Fault == fault })
			if at < 0 {
				at, faults = len(faults), append(faults, problem.Faults{Fault: fault})
			}
			faults[at].Add(s.Entry.Spec.Name.String(), func() problem.StreamFault {
				text := "the broker does not serve the shard (" + st.Route.Reason + ")"
				if p != nil {
					text = fmt.Sprintf("%s (%v)", p.Summary, p.Err)
				}
				return problem.StreamFault{Shard: i, Open: st.Shard != nil, Replicated: s.Entry.Spec.Durability == catalog.Quorum, Text: text}
			})
		}
	}
	slices.SortFunc(faults, func(a, b problem.Faults) int { return cmp.Compare(a.Fault, b.Fault) })
	return faults
}

// isUnserved reports whether this broker should serve a shard and does not. A shard that is lost, or whose group has no
// leader, is another problem.
func isUnserved(e *catalog.Entry, st *backend.Status, self string) bool {
	waiting := st.Route.Reason == stream.ReasonNotReady || st.Route.Reason == stream.ReasonMoving
	responsible := e.Spec.Durability != catalog.Quorum || st.Leader == self
	unrouted := st.Route.Local == nil && st.Route.Node == ""
	if e.Deleting {
		return false
	}
	return waiting && responsible && unrouted
}

// ShardHealth counts the shards on this broker that are unreadable, poisoned or not loaded. It ignores streams that are
// being deleted and streams in PostgreSQL, whose failures are not broker failures.
func ShardHealth(streams []*registry.Stream) *admin.ShardHealth {
	var unreadable, poisoned, unloaded []string
	for _, s := range streams {
		if s.Entry.Deleting || s.Entry.Spec.Durability == catalog.Postgres {
			continue
		}
		for i := range int(s.Entry.Spec.Shards) {
			st := s.Status(i)
			p := problemOf(&st)
			if p == nil {
				continue
			}
			text := fmt.Sprintf("%s shard %d: %v", s.Entry.Spec.Name.Display(), i, p.Err)
			switch p.Kind {
			case metrics.ProblemUnavailable, metrics.ProblemDamaged:
				unreadable = append(unreadable, text)
			case metrics.ProblemPoisoned:
				poisoned = append(poisoned, text)
			case metrics.ProblemMemory: // p.Err contains live figures, and the operator copies the text into a status
				unloaded = append(unloaded, fmt.Sprintf("%s shard %d: its state does not fit in memory", s.Entry.Spec.Name.Display(), i))
			default: // write errors appear in the broker's disk status instead
			}
		}
	}
	health := &admin.ShardHealth{Unreadable: len(unreadable), Poisoned: len(poisoned), Unloaded: len(unloaded)}
	switch {
	case len(unreadable) > 0:
		health.Problem = slices.Min(unreadable)
	case len(poisoned) > 0:
		health.Problem = slices.Min(poisoned)
	case len(unloaded) > 0:
		health.Problem = slices.Min(unloaded)
	}
	return health
}
