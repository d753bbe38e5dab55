package stream

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"

	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

func TestGoldenSeal(t *testing.T) {
	checkGoldenSeal(t, "seal", sealCommand(5), 300)
	checkGoldenSeal(t, "seal-adopted", adoptSealCommand(5, 300), 7)
}

func checkGoldenSeal(t *testing.T, file string, command shardstate.Command, end uint64) {
	t.Helper()
	b := new(shardstate.State).Begin()
	if command.Machine != 49 || !command.Appends {
		t.Errorf("build a seal: got %+v, want an appending command of machine 49", command)
	}
	testkit.Must(t, b.Run(command, shardstate.Input{Next: end}).Err)
	for name, got := range map[string][]byte{file: command.Data, "seal-state": shardstate.AppendChanges(nil, b.Changes()...)} {
		text, err := os.ReadFile("testdata/" + name + ".hex")
		testkit.Must(t, err)
		if want := strings.Join(strings.Fields(string(text)), ""); hex.EncodeToString(got) != want {
			t.Errorf("encode %s: got %x, want %s", name, got, want)
		}
	}
	if epoch, tail := sealOf(b.Finish()); epoch != 5 || tail != 300 {
		t.Errorf("read the seal: got epoch %d with tail %d, want 5 with 300", epoch, tail)
	}
}
