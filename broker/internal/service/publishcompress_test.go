package service

import (
	"testing"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func TestBatchesAreCompressedOnlyForFinalizedLogs(t *testing.T) {
	for name, tt := range map[string]struct {
		durability stream.Durability
		gate       *capability.Gate
		relay      string
		want       bool
	}{
		"durable":       {durability: stream.Durable, want: true},
		"quorum":        {durability: stream.Quorum, want: true},
		"memory":        {durability: stream.Memory},
		"postgres":      {durability: stream.Postgres},
		"relay":         {durability: stream.Quorum, relay: "r"},
		"not finalized": {durability: stream.Quorum, gate: capability.NewGate(capability.Latest)},
	} {
		s, p := new(Service), new(Publish)
		s.Capabilities, s.RelayID, p.Records = tt.gate, tt.relay, wire.RecordsOf(make([]byte, 4096))
		s.compress(p, &stream.Stream{Durability: tt.durability, CompressesStorage: true})
		if got := p.Compressed != nil; got != tt.want {
			t.Errorf("%s: compressed %t, want %t", name, got, tt.want)
		}
	}
}
