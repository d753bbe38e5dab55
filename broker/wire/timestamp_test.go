package wire

import (
	"math"
	"testing"
)

func FuzzHighestTimestamp(f *testing.F) {
	for _, r := range []Records{sampleWithFields(), sampleWithMetadata(), {Count: 1, Bytes: AppendRecord(nil, []byte("a"))}} {
		f.Add(AppendOffsetFrame(nil, 5, r), int64(3000))
		f.Add(AppendOffsetFrame(nil, 5, r), int64(math.MaxInt64))
	}
	f.Fuzz(func(t *testing.T, frame []byte, micros int64) {
		got, ok := HighestTimestamp(frame, micros)
		records, err := FrameRecords(frame)
		if err != nil || records.Count == 0 {
			return
		}
		want, attributes := int64(math.MinInt64), records.Meta.Reader(micros)
		for range records.Count {
			if a := attributes.Next(); a.HasProducerTime {
				want = max(want, a.ProducerTime)
			} else {
				want = max(want, a.TimeMicros/1000)
			}
		}
		if !ok || got != want {
			t.Errorf("HighestTimestamp(%x): got %d, %t, want %d", frame, got, ok, want)
		}
	})
}
