package adminapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/pglog"
)

// StreamsCheck lists impaired shards. The broker stays ready, so that its other streams remain available.
func StreamsCheck(streams *registry.Registry) admin.Check {
	var problems []string
	for s := range streams.All() {
		for i := range int(s.Entry.Spec.Shards) {
			st := s.Status(i)
			switch p := problemOf(&st); {
			case p == nil:
			case st.Shard == nil:
				problems = append(problems, fmt.Sprintf("%s: %s", s.Entry.Spec.Name, p))
			default:
				problems = append(problems, fmt.Sprintf("%s shard %d: %s", s.Entry.Spec.Name, i, p))
			}
		}
	}
	slices.Sort(problems)
	problems = slices.Compact(problems)
	const limit = 10
	if n := len(problems) - limit; n > 0 {
		problems = append(problems[:limit], fmt.Sprintf("and %d more", n))
	}
	return admin.Check{Name: "streams", Ready: true, Message: strings.Join(problems, "; ")}
}

// ShardHealth counts the shards on this broker that are unreadable, poisoned or not loaded. It ignores streams that are
// being deleted and streams in PostgreSQL, whose failures are not broker failures.
func ShardHealth(streams *registry.Registry) *admin.ShardHealth {
	var unreadable, poisoned, unloaded []string
	for s := range streams.All() {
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

// DatabasesCheck returns an always-ready check that lists database warnings. used is false if there are no warnings.
func DatabasesCheck(databases *pglog.Databases) (c admin.Check, used bool) {
	notes := databases.Notes()
	if len(notes) == 0 {
		return admin.Check{}, false
	}
	texts := make([]string, 0, len(notes))
	for _, file := range slices.Sorted(maps.Keys(notes)) {
		texts = append(texts, file+": "+notes[file])
	}
	return admin.Check{Name: "postgres", Ready: true, Message: strings.Join(texts, "; ")}, true
}
