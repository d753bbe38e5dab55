package seglog

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/internal/base/batchzip"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func compressibleBatch(base uint64, count int) Record {
	r := wire.Records{Count: uint32(count)}
	for i := range count {
		r.Bytes = wire.AppendRecord(r.Bytes, bytes.Repeat([]byte{byte(base), byte(i)}, 300))
		r.Meta = r.Meta.Append(1, wire.Attributes{Keyed: true, Key: []byte{byte(i)}})
	}
	return Record{Kind: KindEvents, Base: base, Count: r.Count, TimeMicros: 1, Frame: wire.AppendOffsetFrame(nil, base, r)}
}

func TestCompressedLogReadsLikePlainLog(t *testing.T) {
	for seed := range uint64(10) {
		rng := rand.New(rand.NewPCG(seed, 0))
		cfg := Config{FS: faultfs.New(1), Dir: "/log", SegmentBytes: 64 << 10}
		l, _ := mustOpen(t, cfg)
		var plain, stored []Record
		var saved int64
		for range 100 {
			r := compressibleBatch(l.Next(), 1+rng.IntN(30))
			if plain = append(plain, r); rng.IntN(4) > 0 {
				r = r.Compress()
			}
			testkit.Must(t, r.Validate())
			stored, saved = append(stored, r), saved+int64(len(plain[len(stored)].Frame)-len(r.Frame))
			mustAppend(t, l, r)
		}
		for _, when := range []string{"before", "after"} {
			if got := l.ExpandedBytes() - l.Stats().Bytes; got != saved || !l.Requires(featureCompressed) {
				t.Fatalf("seed %d, %s reopening: saved %d bytes with marker %t, want %d and true", seed, when, got, l.Requires(featureCompressed), saved)
			}
			testkit.Must(t, l.Close())
			l, _ = mustOpen(t, cfg)
		}
		i := 0
		_, err := Scan(cfg.FS, cfg.Dir, nil, func(scanned Record) error {
			expanded, _, err := l.Records(scanned.Next()-1, 1, nil)
			testkit.Must(t, err)
			raw, _, err := l.StoredRecords(scanned.Base, 1, nil)
			testkit.Must(t, err)
			if diff := cmp.Diff([]Record{plain[i], plain[i], stored[i]}, []Record{scanned, expanded[0], raw[0]}, cmp.Comparer(bytes.Equal)); diff != "" {
				t.Fatalf("seed %d: Scan, Records and StoredRecords (-want +got):\n%s", seed, diff)
			}
			i++
			return nil
		})
		testkit.Must(t, err)

		from := rng.Uint64N(l.Next() / 2)
		rest, err := RecordsFrom(stored, from)
		testkit.Must(t, err)
		var got, want []byte
		for _, r := range rest {
			r, err := r.Expand()
			testkit.Must(t, err)
			want = append(want, r.Frame...)
		}
		c := l.NewCursor(from)
		for c.AskAbove = 5000; c.Offset() < l.Next(); {
			maxBytes := rng.IntN(40_000)
			page, err := c.Read(math.MaxUint64, maxBytes, make([]byte, rng.IntN(40_000)))
			if page.Need > 0 {
				maxBytes = page.Need
				page, err = c.Read(math.MaxUint64, maxBytes, nil)
			}
			if limit := max(maxBytes, c.AskAbove); err != nil || page.Records == 0 || len(page.Frames) > limit {
				t.Fatalf("seed %d: Read at %d returned %d bytes and %v, want 1 to %d", seed, page.First, len(page.Frames), err, limit)
			}
			got = append(got, page.Frames...)
		}
		if !bytes.Equal(got, want) {
			t.Fatalf("seed %d: the %d bytes read from %d differ from the %d appended", seed, len(got), from, len(want))
		}
	}
}

func TestBatchThatCannotBeExpandedIsCorruption(t *testing.T) {
	l, _ := mustOpen(t, Config{FS: faultfs.New(1), Dir: "/log"})
	r := new(compressibleBatch(0, 5)).Compress()
	r.Frame = r.Frame[:len(r.Frame)-1]
	if err := r.Validate(); !errors.Is(err, batchzip.ErrMalformed) {
		t.Errorf("Validate: got %v, want ErrMalformed", err)
	}
	mustAppend(t, l, r)
	_, readErr := l.Read(0, 5, 1<<20, nil)
	_, _, recordsErr := l.Records(0, 1<<20, nil)
	for name, err := range map[string]error{"Read": readErr, "Records": recordsErr} {
		if _, ok := errors.AsType[*CorruptionError](err); !ok {
			t.Errorf("%s: got %v, want a CorruptionError", name, err)
		}
	}
}
