package seglog

import (
	"context"
	"math"
	"slices"

	"felix.dev/felix/broker/internal/base/batchzip"
	"felix.dev/felix/broker/wire"
)

// survivorWriter writes the surviving runs of one stored record in as few records as possible.
type survivorWriter struct {
	w        *replacement
	original *Record
	pending  sparseBuilder
	split    bool // whether the runs exceed maxSparseBytes
}

func (s *survivorWriter) add(ctx context.Context, base uint64, run wire.Records) error {
	if !s.pending.fits(run) {
		s.split = true
		if err := s.flush(ctx); err != nil {
			return err
		}
	}
	s.pending.add(base, run)
	return nil
}

func (s *survivorWriter) flush(ctx context.Context) error {
	if s.pending.runs == 0 {
		return nil
	}
	r := s.encode()
	s.pending = sparseBuilder{}
	s.w.skipTo(r.Base, r.TimeMicros)
	return s.w.add(ctx, &r)
}

func (s *survivorWriter) encode() Record {
	b, was := &s.pending, s.original
	compressed := s.w.c.compressAll || was.Compressed || was.Kind == kindSparse && parseSparseHeader(was.Frame).codec != batchzip.None
	if b.runs == 1 {
		run := wire.Records{Count: uint32(b.next - b.base), Meta: b.meta, Bytes: b.values}
		r := Record{Kind: KindEvents, Base: b.base, Count: run.Count, TimeMicros: was.TimeMicros, Frame: wire.AppendOffsetFrame(nil, b.base, run)}
		if compressed && s.w.c.l.Requires(FeatureCompressed) {
			r = r.Compress()
		}
		if !compressed || r.Compressed || b.frameBytes > maxSparseBytes {
			return r
		}
	}
	if compressed {
		return b.record(was.TimeMicros, 0)
	}
	// Each run repeats the publisher, so plain runs can outgrow their share of the original.
	share := uint64(len(was.Frame))
	if s.split {
		share = share * (b.next - b.base) / uint64(was.Count)
	}
	return b.record(was.TimeMicros, int(share))
}

// packCopied joins the parts of sparse records again, so that a copy of a log is about as small as its source. Readers
// receive the same records either way. It does not modify its argument, whose records must be contiguous.
func packCopied(records []Record) []Record {
	if !slices.ContainsFunc(records, func(r Record) bool { return r.Kind == KindCompacted }) {
		return records
	}
	var out []Record
	for len(records) > 0 {
		minRuns := 2
		if n := len(out); n >= 2 && out[n-2].Kind == kindSparse && out[n-2].TimeMicros == records[0].TimeMicros {
			minRuns = 1 // the source may have compressed this run with the previous one
		}
		r, n := packFirst(records, minRuns)
		out, records = append(out, r), records[n:]
	}
	return out
}

// packFirst returns one record that represents the first n records.
func packFirst(records []Record, minRuns int) (_ Record, n int) {
	var b sparseBuilder
	first := records[0]
	for i, r := range records {
		if r.TimeMicros != first.TimeMicros || r.HasProducer || r.Compressed || r.Next()-first.Base > math.MaxUint32 ||
			r.Kind != [...]Kind{KindEvents, KindCompacted}[i%2] {
			break
		}
		if r.Kind == KindEvents {
			run, err := wire.FrameRecords(r.Frame)
			if err != nil || !b.fits(run) {
				break
			}
			b.add(r.Base, run)
		}
	}
	if b.runs < minRuns {
		return first, 1
	}
	return b.record(first.TimeMicros, 0), 2*b.runs - 1
}
