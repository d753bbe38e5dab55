package admin

import (
	"context"
	"iter"
	"slices"

	"felix.dev/felix/broker/catalog"
)

// streamPager is a Streams that can describe some streams without the others, as a broker's can.
type streamPager interface {
	// StreamNames returns, in order, the names of the streams or of the caches that follow after.
	StreamNames(caches bool, after catalog.Name) (iter.Seq[catalog.Name], error)
	// DescribeStreams is like Streams for the given names. It omits those that do not exist.
	DescribeStreams(ctx context.Context, names []Name) []Stream
}

// listWithPager returns a page. In name order it describes only that page's streams. Any other order needs the figures of
// all matching streams.
func listWithPager(ctx context.Context, p Principal, pager streamPager, q *listQuery, limit int) (StreamList, error) {
	stored, err := pager.StreamNames(q.caches, q.start().CatalogName())
	if err != nil {
		return StreamList{}, err
	}
	if q.figure != nil {
		return pageOf(ctx, p, pager.DescribeStreams(ctx, slices.Collect(q.matching(stored))), q, limit)
	}
	names, more, err := firstReadable(ctx, p, q.matching(stored), limit)
	if err != nil {
		return StreamList{}, err
	}
	page := StreamList{Streams: pager.DescribeStreams(ctx, names)}
	if more {
		page.Next = names[limit-1].String()
	}
	return page, nil
}

// pageOf returns a page of the given streams.
func pageOf(ctx context.Context, p Principal, all []Stream, q *listQuery, limit int) (StreamList, error) {
	all = q.apply(all)
	ordered := func(yield func(Name) bool) {
		for i := range all {
			if !yield(all[i].Spec.Name) {
				return
			}
		}
	}
	names, more, err := firstReadable(ctx, p, ordered, limit)
	if err != nil {
		return StreamList{}, err
	}
	page := StreamList{Streams: []Stream{}}
	for i := 0; len(page.Streams) < len(names); i++ {
		if all[i].Spec.Name == names[len(page.Streams)] {
			page.Streams = append(page.Streams, all[i])
		}
	}
	if more {
		page.Next = q.cursorOf(&page.Streams[limit-1])
	}
	return page, nil
}

// firstReadable returns the first limit names that the caller may view, and reports whether there is another. It authorizes
// them in batches of about a page.
func firstReadable(ctx context.Context, p Principal, names iter.Seq[Name], limit int) (readable []Name, more bool, err error) {
	var batch []Name
	authorize := func() {
		var granted []bool
		granted, err = mayReadEach(ctx, p, batch)
		for i := 0; err == nil && i < len(batch); i++ {
			if granted[i] {
				readable = append(readable, batch[i])
			}
		}
		batch = nil
	}
	for name := range names {
		batch = append(batch, name)
		if len(batch) > limit {
			authorize()
		}
		if err != nil || len(readable) > limit {
			break
		}
	}
	if len(batch) > 0 {
		authorize()
	}
	return readable[:min(len(readable), limit)], len(readable) > limit, err
}
