package catalog

import (
	"errors"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func activation(epoch uint32) Change {
	return Change{
		Shards: new(uint32(4)), Step: &EpochStep{Action: EndEpoch, Epoch: epoch},
		Addition: &wire.ShardAddition{From: 1, To: 4, TimeMicros: 5, Tails: []uint64{7}, Sealed: true},
	}
}

func TestCommandsWithEpochsHaveVersion8(t *testing.T) {
	spec, adding := StreamSpec{Name: name("s")}.Normalized(), &Change{Shards: new(uint32(4))}
	entry := Entry{Spec: spec, Incarnation: incarnation(1), CreatedAt: epoch, Epochs: Epochs{Ended: 1, Routed: true, Adding: adding, Sealing: true}}
	wantRetentionCommands(t, golden(t, "testdata/commands-v8-epochs.jsonl", 8, []Command{
		ImportStreams{Entries: []Entry{*entry.withShards(1)}},
		CreateStream{Spec: spec, Incarnation: incarnation(1), Routed: true},
		UpdateStream{Name: spec.Name, Change: Change{Step: &EpochStep{Action: BeginSealing, Epoch: 1, Adding: adding}}},
		UpdateStream{Name: spec.Name, Change: activation(1)},
	}))
}

func TestGoldenFileWithEpochs(t *testing.T) {
	cfg := testConfig(t)
	c := sample(t, cfg)
	testkit.Must(t, c.Finalize(8))
	for _, stream := range []string{"routed", "s"} {
		_, _, err := c.CreateFrom(CreateStream{Spec: StreamSpec{Name: name(stream)}, Routed: true})
		testkit.Must(t, err)
	}
	for _, change := range []Change{
		{Step: &EpochStep{Action: BeginSealing, Epoch: 1, Adding: &Change{Shards: new(uint32(4))}}},
		activation(1),
		{Step: &EpochStep{Action: ClearRouted}},
		{Step: &EpochStep{Action: BeginSealing, Epoch: 2, Adding: &Change{Shards: new(uint32(8))}}},
	} {
		_, err := c.Update(name("s"), change)
		testkit.Must(t, err)
	}
	goldenFile(t, "testdata/catalog-v9-epochs.json", cfg, c)
}

func TestEpochEndsOnlyOnce(t *testing.T) {
	cfg := testConfig(t)
	c := open(t, cfg)
	if _, _, err := c.CreateFrom(CreateStream{Spec: StreamSpec{Name: name("s")}, Routed: true}); err != nil {
		t.Fatal(err)
	}
	adding := &Change{Shards: new(uint32(4)), TailBytes: new(int64(2 << 20))}
	for _, step := range []struct {
		what   string
		change Change
		err    error
		holds  func(Epochs) bool
	}{
		{"activate without an intent", activation(1), errEpochStep, func(e Epochs) bool { return e == Epochs{Routed: true} }},
		{"begin", Change{Step: &EpochStep{Action: BeginSealing, Epoch: 1, Adding: adding}}, nil, func(e Epochs) bool { return e.Sealing }},
		{"begin twice", Change{Step: &EpochStep{Action: BeginSealing, Epoch: 1, Adding: adding}}, ErrConflict, func(e Epochs) bool { return e.Sealing }},
		{"postpone", Change{Step: &EpochStep{Action: PostponeAddition, Epoch: 1}}, nil, func(e Epochs) bool { return !e.Sealing && e.Adding != nil }},
		{"set a newer ring size", Change{TailBytes: new(int64(4 << 20))}, nil, func(e Epochs) bool { return e.Adding.TailBytes == nil }},
		{"begin again", Change{Step: &EpochStep{Action: BeginSealing, Epoch: 2}}, nil, func(e Epochs) bool { return e.Sealing }},
		{"activate with old tails", activation(1), ErrConflict, func(e Epochs) bool { return e.Current() == 2 }},
		{"activate", activation(2), nil, func(e Epochs) bool { return e == Epochs{Ended: 2, Routed: true} }},
		{"begin another", Change{Step: &EpochStep{Action: BeginSealing, Epoch: 3, Adding: &Change{Shards: new(uint32(8))}}}, nil, func(e Epochs) bool { return e.Sealing }},
		{"postpone it", Change{Step: &EpochStep{Action: PostponeAddition, Epoch: 3}}, nil, func(e Epochs) bool { return e.Adding != nil }},
		{"cancel it", Change{Shards: new(uint32(4))}, nil, func(e Epochs) bool { return e.Adding == nil }},
		{"add without seals", Change{Shards: new(uint32(5))}, nil, func(e Epochs) bool { return e == Epochs{Ended: 4, Unrouted: unroutedByAddition} }},
		{"clear the flag again", Change{Step: &EpochStep{Action: ClearRouted}}, nil, func(e Epochs) bool { return e.Unrouted == unroutedByAddition }},
	} {
		if _, err := c.Update(name("s"), step.change); !errors.Is(err, step.err) {
			t.Fatalf("%s: got %v, want %v", step.what, err, step.err)
		}
		c = open(t, cfg)
		if got := c.State().Lookup(name("s")).Epochs; !step.holds(got) {
			t.Fatalf("%s and reopen: got %+v, want the step's effect", step.what, got)
		}
	}
}

func TestOnlyTheStepThatClearsRoutedStoresTails(t *testing.T) {
	cfg := testConfig(t)
	c := open(t, cfg)
	if _, _, err := c.CreateFrom(CreateStream{Spec: StreamSpec{Name: name("s")}, Routed: true}); err != nil {
		t.Fatal(err)
	}
	for _, tail := range []uint64{7, 9} {
		_, err := c.Update(name("s"), Change{Step: &EpochStep{Action: ClearRouted, Tails: &[]uint64{tail}}})
		c = open(t, cfg)
		if got := c.State().Lookup(name("s")).Epochs.RoutedTails; err != nil || got == nil || (*got)[0] != 7 {
			t.Fatalf("clear Routed at offset %d and reopen: got the tails %v, %v; want 7", tail, got, err)
		}
	}
}
