package admin

import (
	"cmp"
	"iter"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"felix.dev/felix/broker/catalog"
)

// shardFigures are the values of the "sort" parameter other than "name". A list is sorted by the sum over all shards,
// largest first.
var shardFigures = map[string]func(s *Shard, cache bool) uint64{
	"size": func(s *Shard, cache bool) uint64 {
		if cache {
			return uint64(s.CacheBytes)
		}
		return uint64(cmp.Or(s.LogBytes, s.TailBytes))
	},
	"records": func(s *Shard, cache bool) uint64 {
		if cache {
			return uint64(s.Keys)
		}
		return s.NextOffset - min(s.OldestOffset+s.GapOffsets, s.NextOffset)
	},
	"subscriptions": func(s *Shard, _ bool) uint64 { return uint64(s.Subscriptions) },
}

// listQuery selects and orders the streams or the caches of a list.
type listQuery struct {
	caches                    bool
	tenant, namespace, search string
	figure                    func(*Shard, bool) uint64 // nil to sort by name
	after                     *listPosition             // nil for the first page
}

// listPosition is the sort key of an entry.
type listPosition struct {
	figure uint64
	name   Name
}

func (a listPosition) compare(b listPosition) int {
	return cmp.Or(cmp.Compare(b.figure, a.figure), compareNames(a.name, b.name))
}

func parseListQuery(q url.Values, caches bool) (listQuery, error) {
	sort := cmp.Or(q.Get("sort"), "name")
	out := listQuery{
		caches: caches, tenant: q.Get("tenant"), namespace: q.Get("namespace"), search: strings.ToLower(q.Get("search")), figure: shardFigures[sort],
	}
	if out.figure == nil && sort != "name" {
		return out, invalidRequest("sort %q: want name, size, records or subscriptions", sort)
	}
	name := q.Get("after")
	if name == "" {
		return out, nil
	}
	var err error
	if out.after = new(listPosition); out.figure != nil {
		var figure string
		figure, name, _ = strings.Cut(name, ":")
		if out.after.figure, err = strconv.ParseUint(figure, 10, 64); err != nil {
			return out, invalidRequest("after %q: want the next value of a page with the same sort", q.Get("after"))
		}
	}
	out.after.name, err = parseName(name)
	return out, err
}

func (q *listQuery) positionOf(st *Stream) listPosition {
	at := listPosition{name: st.Spec.Name}
	for i := 0; q.figure != nil && i < len(st.Shards); i++ {
		at.figure += q.figure(&st.Shards[i], q.caches)
	}
	return at
}

// cursorOf returns the "after" parameter for the page that follows st.
func (q *listQuery) cursorOf(st *Stream) string {
	if q.figure == nil {
		return st.Spec.String()
	}
	return strconv.FormatUint(q.positionOf(st).figure, 10) + ":" + st.Spec.String()
}

func (q *listQuery) matches(n Name) bool {
	if n.IsCache() != q.caches || q.tenant != "" && n.Tenant != q.tenant || q.namespace != "" && n.Namespace != q.namespace {
		return false
	}
	return q.search == "" || strings.Contains(strings.ToLower(n.Tenant+"/"+n.Namespace+"/"+n.CatalogName().Base()), q.search)
}

// start returns a name that precedes every entry of the page.
func (q *listQuery) start() Name {
	var start Name
	if q.tenant != "" {
		start = Name{Tenant: q.tenant, Namespace: q.namespace}
	}
	inNameOrder := q.figure == nil && q.after != nil
	if inNameOrder && compareNames(q.after.name, start) > 0 {
		return q.after.name
	}
	return start
}

// matching yields the matches among the ordered names that follow start. It stops after the query's tenant or namespace.
func (q *listQuery) matching(names iter.Seq[catalog.Name]) iter.Seq[Name] {
	return func(yield func(Name) bool) {
		for stored := range names {
			n := nameOf(stored)
			pastNamespace := q.namespace != "" && n.Namespace != q.namespace
			if q.tenant != "" && (n.Tenant != q.tenant || pastNamespace) {
				return
			}
			if q.matches(n) && !yield(n) {
				return
			}
		}
	}
}

// apply returns the matching entries that follow the cursor, in order. It does not modify all.
func (q *listQuery) apply(all []Stream) []Stream {
	type entry struct {
		at     listPosition
		stream *Stream
	}
	var entries []entry
	for i := range all {
		if at := q.positionOf(&all[i]); q.matches(at.name) && (q.after == nil || at.compare(*q.after) > 0) {
			entries = append(entries, entry{at, &all[i]})
		}
	}
	slices.SortFunc(entries, func(a, b entry) int { return a.at.compare(b.at) })
	out := make([]Stream, len(entries))
	for i, e := range entries {
		out[i] = *e.stream
	}
	return out
}
