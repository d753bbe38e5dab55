package shardstate

import (
	"encoding/hex"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestGoldenCompaction(t *testing.T) {
	b, command := new(State).Begin(), CompactCommand(0x30, 0x10, 0x20)
	testkit.Must(t, b.Run(CompactCommand(0x20, 0, 0), Input{TimeMicros: 5}).Err)
	testkit.Must(t, b.Run(command, Input{TimeMicros: 7}).Err)
	if got, want := hex.EncodeToString(command.Data), "000000000000003000000000000000100000000000000020"; got != want || command.Machine != 50 {
		t.Errorf("encode the command: got %s for machine %d, want %s for 50", got, command.Machine, want)
	}
	const want = "000a636f6d70616374696f6e18" + "0000000000000010" + "00000000000000200000000000000007" + "0000000000000030"
	if got := hex.EncodeToString(AppendChanges(nil, b.Changes()[1])); got != want {
		t.Errorf("encode the state: got %s, want %s", got, want)
	}
}

func TestGoldenPurged(t *testing.T) {
	const want = "0006707572676564" + "00" + "0000000000000030"
	change := Change{Table: TableShard, Key: KeyPurged, Entry: Entry{Version: 0x30}}
	if got := hex.EncodeToString(AppendChanges(nil, change)); got != want {
		t.Errorf("encode the entry: got %s, want %s", got, want)
	}
	if got := stateOf(change).PurgedBeforeRestore(); got != 0x30 {
		t.Errorf("read the offset: got %#x, want 0x30", got)
	}
}

// A restore can load any value.
func FuzzCompactionOffsetsNeverDecrease(f *testing.F) {
	f.Add("", CompactCommand(9, 9, 9).Data)
	f.Add(string(CompactCommand(5, 99, 1).Data)+"12345678x", CompactCommand(1, 1, 1).Data)
	f.Add(string(make([]byte, 200)), []byte{1})
	f.Fuzz(func(t *testing.T, value string, data []byte) {
		state := stateOf(put(TableShard, KeyCompaction, value))
		old, b := state.Compaction(), state.Begin()
		b.Run(Command{Machine: MachineCompact, Data: data}, Input{})
		got := b.Finish().Compaction()
		if got.Before < old.Before || got.TombstonesBefore < old.TombstonesBefore || got.TombstonesBefore > old.Before {
			t.Errorf("run %x on %+v: got %+v, want no lower offset, and tombstones within the previous decision", data, old, got)
		}
	})
}
