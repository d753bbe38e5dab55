package admin

import (
	"net/url"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
)

var listedEntries = []Stream{
	{Spec: StreamSpec{Name: named("Orders")}, Shards: []Shard{{LogBytes: 5, NextOffset: 4}, {LogBytes: 5, Subscriptions: 1}}},
	{Spec: StreamSpec{Name: named("b")}, Shards: []Shard{{TailBytes: 10, OldestOffset: 90, NextOffset: 100, GapOffsets: 7}}},
	{Spec: StreamSpec{Name: named("reorder")}, Shards: []Shard{{LogBytes: 11, NextOffset: 5}}},
	{Spec: StreamSpec{Name: named("cache~a")}, Shards: []Shard{{LogBytes: 99, CacheBytes: 1, Keys: 2}}},
	{Spec: StreamSpec{Name: named("cache~order")}, Shards: []Shard{{CacheBytes: 2, Keys: 1}}},
}

// listOneByOne returns the names in a list, which it reads in pages of one entry.
func listOneByOne(t *testing.T, values url.Values, caches bool) (names []string, err error) {
	for {
		q, err := parseListQuery(values, caches)
		if err != nil {
			return nil, err
		}
		rest := q.apply(listedEntries)
		if len(rest) == 0 {
			return names, nil
		}
		if names = append(names, rest[0].Spec.Stream); len(names) > len(listedEntries) {
			t.Fatalf("%v: an entry is repeated in %v", values, names)
		}
		values.Set("after", q.cursorOf(&rest[0]))
	}
}

func TestListsAreSortedAndFiltered(t *testing.T) {
	for _, c := range []struct {
		query  string
		caches bool
		want   string
	}{
		{"", false, "Orders b reorder"},
		{"sort=size", false, "reorder Orders b"},
		{"sort=records", false, "reorder Orders b"},
		{"sort=subscriptions", false, "Orders b reorder"},
		{"sort=size&search=oRDer", false, "reorder Orders"},
		{"search=default/b", false, "b"},
		{"sort=size", true, "cache~order cache~a"},
		{"sort=records", true, "cache~a cache~order"},
		{"search=default/order", true, "cache~order"},
		{"search=cache", true, ""},
	} {
		values, err := url.ParseQuery(c.query)
		testkit.Must(t, err)
		if got, err := listOneByOne(t, values, c.caches); strings.Join(got, " ") != c.want || err != nil {
			t.Errorf("%q: got %v, %v; want %s", c.query, got, err, c.want)
		}
	}
}

func FuzzListQuery(f *testing.F) {
	f.Add("size", "10:t1/default/b", "")
	f.Add("records", "t1/default/b", "\xff")
	f.Fuzz(func(t *testing.T, sort, after, search string) {
		_, _ = listOneByOne(t, url.Values{"sort": {sort}, "after": {after}, "search": {search}}, false) // fails the test if paging does not end
	})
}
