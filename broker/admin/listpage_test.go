package admin

import (
	"context"
	"iter"
	"net/url"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/testkit"
)

// countingPager has ordered streams, and counts the names and descriptions that it returns.
type countingPager struct {
	all              []Stream
	named, described int
}

func (p *countingPager) StreamNames(_ bool, after catalog.Name) (iter.Seq[catalog.Name], error) {
	return func(yield func(catalog.Name) bool) {
		for i := range p.all {
			name := p.all[i].Spec.Name
			if compareNames(name, nameOf(after)) <= 0 {
				continue
			}
			p.named++
			if !yield(name.CatalogName()) {
				return
			}
		}
	}, nil
}

func (p *countingPager) DescribeStreams(_ context.Context, names []Name) []Stream {
	p.described += len(names)
	return slices.DeleteFunc(slices.Clone(p.all), func(s Stream) bool { return !slices.Contains(names, s.Spec.Name) })
}

// hiddenStream may do everything, except with the streams of this name.
type hiddenStream string

func (h hiddenStream) ID() string { return "test" }

func (h hiddenStream) Allows(_ context.Context, _ auth.Action, name Name) (bool, error) {
	return name.Stream != string(h), nil
}

func TestPagerDescribesOnlyThePage(t *testing.T) {
	var all []Stream
	for _, tenant := range []string{"t", "u", "v"} {
		for _, namespace := range []string{"m", "n", "o"} {
			for i, stream := range []string{"a", "b", "c", "d"} {
				all = append(all, Stream{Spec: StreamSpec{Name: Name{Tenant: tenant, Namespace: namespace, Stream: stream}}, Shards: []Shard{{LogBytes: int64(i)}}})
			}
		}
	}
	for _, tc := range []struct {
		query                  string
		maxNamed, maxDescribed int
	}{
		{"", 3, 2},
		{"after=u/n/a", 6, 2},
		{"tenant=u&namespace=n&after=t/o/a", 3, 2},
		{"tenant=u&namespace=n&after=u/n/c", 2, 1},
		{"tenant=u&search=z", 13, 0},
		{"namespace=o&search=/d", len(all), 2},
		{"tenant=u&sort=size&after=3:u/n/d", 13, 12},
	} {
		values, err := url.ParseQuery(tc.query)
		testkit.Must(t, err)
		q, err := parseListQuery(values, false)
		testkit.Must(t, err)
		pager, caller := &countingPager{all: all}, hiddenStream("d")
		got, err := listWithPager(t.Context(), caller, pager, &q, 2)
		testkit.Must(t, err)
		want, err := pageOf(t.Context(), caller, all, &q, 2)
		testkit.Must(t, err)
		if diff := cmp.Diff(got, want); diff != "" {
			t.Errorf("list %q (-got +want):\n%s", tc.query, diff)
		}
		if pager.named > tc.maxNamed || pager.described > tc.maxDescribed {
			t.Errorf("list %q: got %d names and %d descriptions, want at most %d and %d", tc.query, pager.named, pager.described, tc.maxNamed, tc.maxDescribed)
		}
	}
}
