package stream

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/goldenfile"
)

func TestGoldenProducerStatesBeforeACutoff(t *testing.T) {
	ps := newProducers()
	ps.record(1, 0, batchInfo{0, 1, 0xa0})
	ps.record(1, 1, batchInfo{1, 200, 0xa1})
	v1 := ps.snapshot()
	ps.recordNumbered(3, wire.PackRecordSequence(4, 5), batchInfo{offset: 204, count: 6})
	for name, state := range map[string][]byte{"producers-v1.hex": v1, "producers-v2.hex": ps.snapshot()} {
		goldenfile.Check(t, name, state)
		restored := newProducers()
		testkit.Must(t, restored.restore(state))
		if got := restored.snapshot(); !bytes.Equal(got, state) {
			t.Errorf("restore %s: got %x, want %x", name, got, state)
		}
	}
}

// The golden files list each command with the records that it appends, and then the changes of the state.
func TestGoldenCommands(t *testing.T) {
	conditional := func(machine shardstate.MachineID, r wire.Records, payload []byte) shardstate.Command {
		w := conditionalWrite{expected: new(uint64(9)), records: r, payload: payload}
		return shardstate.Command{Machine: machine, Appends: true, Data: w.encode()}
	}
	put := shardstate.AppendChanges(nil, shardstate.Change{Key: "k", Entry: shardstate.Entry{Value: []byte("v")}})
	conditions, err := encodeConditions([]StateCondition{{Key: "k", Version: 9}, {Key: "a", Absent: true}})
	testkit.Must(t, err)
	for name, commands := range map[string][]shardstate.Command{
		"load":       {{Machine: shardstate.MachineLoad, Data: put}},
		"publish-if": {conditional(publishIfMachine, withOrigin(records("e"), wire.Attributes{Key: []byte("k")}, "p"), nil)},
		"trim":       {conditional(trimMachine, wire.Records{}, append(binary.BigEndian.AppendUint64(nil, 4), 'h'))},
		"commit": {
			conditional(commitMachine, records("e"), put),
			conditional(commitIfMachine, records("f"), append(codec.AppendField(nil, conditions), put...)),
		},
		"message-ids": {idsCommand(withIDs("a", "b"), 100), idCutoff{Before: 1, NewestBefore: 2, Newest: 3, Max: 4}.command()},
	} {
		var got []byte
		b := new(shardstate.State).Begin()
		for _, c := range commands {
			out := b.Run(c, shardstate.Input{Next: 9, TimeMicros: 1000})
			testkit.Must(t, out.Err)
			got = fmt.Appendf(got, "machine %d:%x\nrecords:%x\n", c.Machine, c.Data, out.Records.AppendRegion(nil))
		}
		for _, c := range b.Changes() {
			got = fmt.Appendf(got, "change:%x\n", shardstate.AppendChanges(nil, c))
		}
		goldenfile.Check(t, "command-"+name+".txt", got)
	}
}
