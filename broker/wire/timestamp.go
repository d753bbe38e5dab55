package wire

import "math"

// HighestTimestamp returns the highest producer time in an offset frame, in Unix milliseconds. A record without one counts
// with its append time, which defaults to micros. It reads only the metadata, and ok is false if that is malformed.
func HighestTimestamp(offsetFrame []byte, micros int64) (millis int64, ok bool) {
	info, err := PeekOffsetFrame(offsetFrame)
	if err != nil || !info.HasMetadata {
		return micros / 1000, err == nil
	}
	meta, _, ok := cutRecord(offsetFrame[OffsetFrameOverhead:], recordOverhead)
	if !ok {
		return 0, false
	}
	a, c := Attributes{TimeMicros: micros}, Metadata(meta).runs()
	for millis = math.MinInt64; c.more(); {
		switch n, _ := c.readRun(&a); {
		case n == 0:
		case a.HasProducerTime:
			millis = max(millis, a.ProducerTime)
		default:
			millis = max(millis, a.TimeMicros/1000)
		}
	}
	return millis, c.invalidField == ""
}
