package catalog

import (
	"slices"
	"testing"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestPlacementsAndKafkaRoutingRequireVersion9(t *testing.T) {
	placements := []wire.KeyPlacement{{Flags: 0x101, Tails: []uint64{7}}, {Flags: 0x1000}}
	imported := func(r wire.Routing, epochs Epochs) Command {
		e := Entry{Spec: StreamSpec{Name: name("s"), Routing: r}.Normalized(), Incarnation: incarnation(1), CreatedAt: epoch, Epochs: epochs}
		return ImportStreams{Entries: []Entry{*e.withShards(1)}}
	}
	standby, follow := createStandby(incarnation(2)), followTwoShards()
	standby.Standby.Source.Routed, standby.Standby.Source.Placements, follow.Source.Placements = false, placements, placements
	commands := map[capability.Capability][]Command{
		capability.KafkaRouting: {
			CreateStream{Spec: StreamSpec{Name: name("s"), Routing: wire.RoutingMurmur2}.Normalized(), Incarnation: incarnation(1)},
			imported(wire.RoutingCRC32, Epochs{}),
		},
		capability.KeyPlacements: {
			imported(wire.RoutingModulo, Epochs{Placements: &placements}),
			standby,
			UpdateStream{Name: name("s"), Change: Change{Mirror: follow}},
			UpdateStream{Name: name("s"), Change: Change{Step: &EpochStep{Action: ClearRouted, Tails: &[]uint64{7}, Placement: 0x101}}},
		},
	}
	golden(t, "testdata/commands-v9.jsonl", 9, slices.Concat(commands[capability.KafkaRouting], commands[capability.KeyPlacements]))
	for want, list := range commands {
		for _, cmd := range list {
			if got := Requires(cmd); got != want {
				t.Errorf("Requires(%+v): got %s, want %s", cmd, got, want)
			}
		}
	}
}

func TestFileVersion10StoresPlacementsAndKafkaRouting(t *testing.T) {
	cfg := testConfig(t)
	c := open(t, cfg)
	testkit.Must(t, c.FinalizeNew(9))
	_, _, err := c.CreateFrom(CreateStream{Spec: StreamSpec{Name: name("s"), Shards: 2, Routing: wire.RoutingCRC32}, Routed: true})
	testkit.Must(t, err)
	for i, flags := range []uint32{0x101, 0x4} {
		_, err = c.Update(name("s"), Change{Step: &EpochStep{Action: ClearRouted, Tails: &[]uint64{7, uint64(i)}, Placement: flags}})
		testkit.Must(t, err)
	}
	wantFileVersion(t, cfg, 10, 9)
	goldenFile(t, "testdata/catalog-v10.json", cfg, c)
}
