package logpage

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// storedSample returns a compressed event of the given size, followed by compacted offsets.
func storedSample(t testing.TB, size int) []seglog.Record {
	t.Helper()
	events := wire.RecordsOf(make([]byte, size))
	r := seglog.Record{Kind: seglog.KindEvents, Count: 1, Frame: append(wire.BeginOffsetFrame(nil, 0, 1, len(events.Bytes)), events.Bytes...)}
	if r = r.Compress(); !r.Compressed {
		t.Fatalf("compress %d zeros: got a plain record", size)
	}
	return []seglog.Record{r, seglog.CompactedRecord(1, 5, 2)}
}

func TestStoredRecordsRoundTrip(t *testing.T) {
	records := storedSample(t, 1000)
	page := Append(nil, records...)
	got, err := Parse(page)
	testkit.Must(t, err)
	if diff := cmp.Diff(records, got, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("Parse (-want +got):\n%s", diff)
	}
	if got, want := Describe(page), (Contents{true, true, int64(records[0].ExpandedSize())}); got != want {
		t.Errorf("Describe: got %+v, want %+v", got, want)
	}
	records[0].Frame = records[0].Frame[:len(records[0].Frame)-1]
	if _, err := Parse(Append(nil, records...)); err == nil {
		t.Error("Parse of a truncated batch: got no error")
	}
}

func TestFitLimitsTheExpandedSize(t *testing.T) {
	if got, want := Fit(slices.Repeat(storedSample(t, 900_000)[:1], 100)), MaxBytes/900_000; got != want {
		t.Errorf("Fit: got %d records, want %d", got, want)
	}
}
