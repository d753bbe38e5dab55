package relay

import (
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Upstream's queue settings override the relay's, and the relay's apply where upstream has none.
func TestQueues(t *testing.T) {
	own := stream.Queue{Entries: 10, Bytes: 20}
	patient := stream.Queue{Entries: 10, Bytes: 20, OnFull: stream.CatchUp}
	for name, of := range map[string]struct {
		own  stream.Queue
		d    *wire.StreamDetails
		want stream.Queue
	}{
		"upstream does not say": {own, nil, own},
		"nothing is set":        {own, &wire.StreamDetails{OnFull: "DropNew"}, own},
		"bounds":                {own, &wire.StreamDetails{OnFull: "DropNew", QueueEntries: 3, QueueBytes: 4}, stream.Queue{Entries: 3, Bytes: 4}},
		"block":                 {patient, &wire.StreamDetails{OnFull: "Block"}, stream.Queue{Entries: 10, Bytes: 20, OnFull: stream.Block}},
		"catch up":              {own, &wire.StreamDetails{OnFull: "CatchUp"}, patient},
		"the relay is patient":  {patient, &wire.StreamDetails{OnFull: "DropNew"}, patient},
		"of a later version":    {own, &wire.StreamDetails{OnFull: "Ask"}, own},
	} {
		if got := mergeQueueSettings(of.own, of.d); got != of.want {
			t.Errorf("%s: %+v, want %+v", name, got, of.want)
		}
	}
}
