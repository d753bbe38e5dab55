package groups

import (
	"errors"
	"fmt"
	"testing"

	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

func TestReplaceRejectsOutdatedCommandsAndExcessGroups(t *testing.T) {
	var state *shardstate.State
	run := func(c *shardstate.Command) error {
		b := state.Begin()
		err := b.Run(*c, shardstate.Input{}).Err
		state = b.Finish()
		return err
	}
	value := goldenGroup().encodeV1()
	testkit.Must(t, run(replaceCommand(state, "g", value)))
	outdated := replaceCommand(state, "g", value)
	testkit.Must(t, run(replaceCommand(state, "g", encodedV1{})))
	if state.Size() != 0 {
		t.Errorf("a deleted group left %d bytes", state.Size())
	}
	testkit.Must(t, run(replaceCommand(state, "g", value)))
	if err := run(outdated); !errors.Is(err, errConflict) {
		t.Errorf("command for a recreated group: %v", err)
	}
	for i := range maxGroups - 1 {
		testkit.Must(t, run(replaceCommand(state, fmt.Sprint(i), value)))
	}
	if got := outcomeOf(run(replaceCommand(state, "excess", value))); got != overLimit {
		t.Errorf("one group too many: %s", got)
	}
	testkit.Must(t, run(replaceCommand(state, "g", value)))
}

func FuzzReplace(f *testing.F) {
	f.Add(replaceCommand(nil, "g", goldenGroup().encodeV1()).Data)
	f.Add(goldenGroup().command(nil, "g").Data)
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, machine := range []shardstate.MachineID{machineV1, machine} {
			b := new(shardstate.State).Begin()
			if out := b.Run(shardstate.Command{Machine: machine, Data: data}, shardstate.Input{}); out.Err != nil && len(b.Changes()) > 0 {
				t.Errorf("a rejected command changed the state: %v", out.Err)
			}
		}
	})
}
