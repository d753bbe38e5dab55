package kafkagroups

import (
	"reflect"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

func TestPositionClearsOnlyTheFenceAndTime(t *testing.T) {
	want := stored{simple: true, metadata: []byte("m"), extraDays: 30}
	source := want
	source.fence, source.used = wire.KafkaFence{Term: 9, Epoch: 4}, 1234
	e := Position(shardstate.Entry{Value: source.encode(), Version: 7}, 10)
	if got := decodeStored(e.Value); !reflect.DeepEqual(got, want) || e.Version != 7 {
		t.Errorf("Position: got %+v at %d, want %+v at 7", got, e.Version, want)
	}
}
