package backup

import (
	"bytes"
	"math"
	"testing"

	"felix.dev/felix/internal/shardstate"
)

func TestRestoredKafkaOffsetsStayWithinTheRecords(t *testing.T) {
	for stored, want := range map[uint64]uint64{3: 3, 10: 10, 11: 10, math.MaxUint64: math.MaxUint64} {
		value := append(bytes.Repeat([]byte{1}, kafkaStampBytes), "metadata"...)
		entries := []shardstate.Change{
			{Table: shardstate.TableKafkaOffsets, Entry: shardstate.Entry{Value: value, Version: stored}},
			{Table: shardstate.TableCommits, Entry: shardstate.Entry{Value: value, Version: stored}},
		}
		resetKafkaOffsets(entries, 10)
		if got := entries[0]; got.Version != want || string(bytes.TrimLeft(got.Value, "\x00")) != "metadata" {
			t.Errorf("offset %d was restored as %+v", stored, got)
		}
		if other := entries[1]; other.Version != stored || other.Value[0] != 1 {
			t.Errorf("another table's entry became %+v", other)
		}
	}
}
