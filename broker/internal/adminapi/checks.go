package adminapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/registry"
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

// DatabasesCheck lists warnings about databases, if there are any. The broker stays ready.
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
