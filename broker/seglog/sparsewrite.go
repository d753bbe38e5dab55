package seglog

import (
	"math"
	"slices"

	"felix.dev/felix/broker/internal/base/batchzip"
	"felix.dev/felix/broker/wire"
)

// survivors encodes the surviving runs of one stored record in as few records as possible.
type survivors struct {
	c        *compactor
	original *Record
	pending  sparseBuilder
	split    bool // whether the runs exceed the limit of a sparse record

	records []Record
	bytes   int // of the records' bodies
	removed uint64
}

func (s *survivors) add(base uint64, run wire.Records) {
	if !s.pending.fits(run) {
		s.split = true
		s.flush()
	}
	s.pending.add(base, run)
}

func (s *survivors) flush() {
	if s.pending.runs > 0 {
		r := s.encode()
		s.pending, s.records, s.bytes = sparseBuilder{wide: s.pending.wide}, append(s.records, r), s.bytes+len(r.Frame)
	}
}

func (s *survivors) encode() Record {
	b, was := &s.pending, s.original
	compressed := s.c.compressAll || was.Compressed || was.Kind == kindSparse && parseSparseHeader(was.Frame).codec != batchzip.None
	if b.runs == 1 && (!b.wide || b.frameBytes > maxWideBytes) {
		run := wire.Records{Count: uint32(b.next - b.base), Meta: b.meta, Bytes: b.values}
		r := Record{Kind: KindEvents, Base: b.base, Count: run.Count, TimeMicros: was.TimeMicros, Frame: wire.AppendOffsetFrame(nil, b.base, run)}
		if compressed && s.c.l.Requires(FeatureCompressed) {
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
	for tryWide := true; len(records) > 0; {
		minRuns := 2
		if n := len(out); n >= 2 && out[n-2].Kind == kindSparse && out[n-2].TimeMicros == records[0].TimeMicros {
			minRuns = 1 // the source may have compressed this run with the previous one
		}
		r, n := packFirst(records, minRuns, false)
		if tryWide && n > 1 && n+1 < len(records) && records[n+1].TimeMicros == r.TimeMicros && parseSparseHeader(r.Frame).frameBytes > maxSparseBytes/2 {
			wide, m := packFirst(records, minRuns, true)
			if tryWide = 3*storedShare(&wide) < 2*storedShare(&r); tryWide {
				r, n = wide, m
			}
		}
		out, records = append(out, r), records[n:]
	}
	return out
}

// storedShare returns the size of a sparse record relative to its frames.
func storedShare(r *Record) float64 {
	return float64(len(r.Frame)) / float64(parseSparseHeader(r.Frame).frameBytes)
}

// packFirst returns one record that represents the first n records.
func packFirst(records []Record, minRuns int, wide bool) (_ Record, n int) {
	b := sparseBuilder{wide: wide}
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
