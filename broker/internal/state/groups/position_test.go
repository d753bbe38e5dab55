package groups

import (
	"bytes"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

func TestPosition(t *testing.T) {
	s := settings{revision: 3, policy: wire.GroupPolicy{MaxAttempts: 7}, ordered: true, createdShards: 2}
	busy := header{next: 9, lost: 1, horizon: 20, deadLetters: 2, copyBytes: 50, settings: s, draining: true, handover: handover{known: 4, fenced: 4}}
	idle := func(at uint64) []byte { return (&header{next: at, lost: 1, horizon: 20, settings: s}).encode(at) }
	v1 := []byte{1, 9, 0, 1, 4, 1, byte(claimed), 1, 0, 0, 0, 0, 0} // offset 4 is claimed
	for name, tt := range map[string]struct {
		stored []byte
		end    uint64
		want   []byte
	}{
		"version 2":         {busy.encode(4), 10, idle(4)},
		"version 2 clamped": {busy.encode(4), 2, idle(2)},
		"already reduced":   {idle(4), 10, idle(4)},
		"version 1":         {v1, 10, []byte{1, 4, 0, 0, 0}},
		"version 1 clamped": {v1, 2, []byte{1, 2, 0, 0, 0}},
		"corrupt":           {[]byte{2, 1}, 0, []byte{2, 1}},
		"empty":             {},
	} {
		if got := Position(shardstate.Entry{Value: tt.stored}, tt.end).Value; !bytes.Equal(got, tt.want) {
			t.Errorf("Position, %s: got %v, want %v", name, got, tt.want)
		}
	}
}
