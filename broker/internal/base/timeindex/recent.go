package timeindex

// Recent summarizes a log's latest appends, so that an Index can be extended without reading them. It has the size limit
// of an Index. The zero value is ready for use.
type Recent struct{ index Index }

// Add notes the records from offset from up to end. It forgets the earlier records unless they end at from.
func (r *Recent) Add(from, end uint64, highest, bytes int64) {
	x := &r.index
	if from != x.End() {
		*x = Index{oldest: from}
	}
	if n := len(x.spans); n > 0 && x.spans[n-1].bytes+bytes <= PageBytes {
		last := &x.spans[n-1]
		*last = span{end, max(last.highest, highest), last.bytes + bytes}
		return
	}
	x.insert(len(x.spans), span{end, highest, bytes})
}

// Skip is like a ReadFunc, but ok is false if the records must be read instead. It forgets the records before p.From.
func (r *Recent) Skip(p *Page) (next uint64, bytes int, ok bool) {
	x := &r.index
	if p.From < x.oldest || p.From >= x.End() {
		return 0, 0, false
	}
	x.startAt(p.From)
	s := x.spans[0]
	return s.end, int(s.bytes), p.Skip(s.highest)
}

// Clear forgets all records.
func (r *Recent) Clear() { *r = Recent{} }
