package client

import (
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport/multiplex"
)

// An older broker ignores the fields that it does not know, and would return other keys' records.
func TestSelectionIsNeverSentToAnOlderBroker(t *testing.T) {
	older := &conn{}
	older.flags, older.featuresHi = wire.FlagEventOffsets, offeredFeaturesHi&^wire.FeatureHiKeyFilter
	older.client = &Client{}
	for _, c := range []struct {
		keys  KeyFilter
		start Start
	}{{keys: Keys("ann")}, {start: Last(1)}} {
		if _, _, err := older.subscribe(t.Context(), subscribeTarget{keys: c.keys}, c.start); !isA[*UnsupportedError](err) {
			t.Errorf("subscribing to %v from %v: %v", c.keys, c.start, err)
		}
		read := &wire.StreamRead{KeyFilter: c.keys, Last: uint32(c.start.offset)}
		if _, err := older.roundTrip(t.Context(), multiplex.Frame{Message: read}, new(read.Target()), time.Time{}); !isA[*UnsupportedError](err) {
			t.Errorf("reading %v from %v: %v", c.keys, c.start, err)
		}
	}
}
