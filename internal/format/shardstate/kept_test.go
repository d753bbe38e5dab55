package shardstate

import (
	"encoding/hex"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func sampleKept() Kept {
	return Kept{Checked: 0x30, Releases: 2, Ranges: []KeptRange{{1, 4, 0}, {9, 10, 300}}}
}

func TestGoldenKept(t *testing.T) {
	const value = "3002" + "010300" + "0501ac02"
	b, command := new(State).Begin(), sampleKept().Command()
	if got := hex.EncodeToString(command.Data); got != value || command.Machine != 57 {
		t.Errorf("encode the command: got %s for machine %d, want %s for 57", got, command.Machine, value)
	}
	testkit.Must(t, b.Run(command, Input{}).Err)
	if got, want := hex.EncodeToString(AppendChanges(nil, b.Changes()...)), "00046b65707409"+value+"0000000000000030"; got != want {
		t.Errorf("encode the state: got %s, want %s", got, want)
	}
	if got := b.Finish().Kept(); !got.Equal(sampleKept()) {
		t.Errorf("read the state: got %+v, want %+v", got, sampleKept())
	}
}

func TestGoldenBarrier(t *testing.T) {
	b, command := new(State).Begin(), BarrierCommand()
	if out := b.Run(command, Input{Next: 7}); out.Result != uint64(7) || command.Machine != 58 || len(command.Data)+len(b.Changes()) > 0 {
		t.Errorf("run %+v: got %+v and changes %v, want offset 7 from machine 58 and no data or change", command, out, b.Changes())
	}
}

func FuzzKeptStaysValid(f *testing.F) {
	f.Add(sampleKept().Below(3).Encode())
	f.Add([]byte{0x40, 0, 1, 1, 0})
	f.Add([]byte{0x40, 0, 1, 0x7f, 0})
	f.Add([]byte{0x40, 0, 1, 1, 0x80})
	f.Fuzz(func(t *testing.T, data []byte) {
		b := new(State).Begin()
		b.Run(sampleKept().Command(), Input{})
		b.Run(Command{Machine: MachineKeep, Data: data}, Input{})
		if got := b.Finish().Kept(); got.Checked < sampleKept().Checked || !got.Below(got.Checked).Equal(got) {
			t.Errorf("run %x: got %+v, want ranges below an offset that has not decreased", data, got)
		}
	})
}
