package catalog

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/mirrorrole"
	"felix.dev/felix/internal/testkit"
)

func createStandby(peer string) CreateStream {
	return CreateStream{
		Spec: StreamSpec{Name: name("s")}.Normalized(), Incarnation: incarnation(1),
		Standby: &NewStandby{Peer: peer, Origin: peer, Source: SourceState{FirstOffsets: []uint64{5}, Routed: true}},
	}
}

func emptyStandalone(t *testing.T) *State {
	st := *open(t, testConfig(t)).State()
	st.settings = Settings{MaxStreams: 1, MaxGraves: 1}
	return &st
}

func followTwoShards() *MirrorStep {
	return &MirrorStep{Action: FollowSource, Epoch: 1, Spec: new(StreamSpec{Name: name("s"), Shards: 2}.Normalized()), Source: SourceState{
		Version: 3, FirstOffsets: []uint64{8, 2}, EndedEpochs: 1, RoutedTails: []uint64{9, 2},
		ShardHistory: wire.ShardHistory{{From: 1, To: 2, Tails: []uint64{9}, Sealed: true}},
	}}
}

func TestMirrorCommandsRequireVersion8(t *testing.T) {
	commands := []Command{createStandby(incarnation(2))}
	for _, step := range []*MirrorStep{
		followTwoShards(),
		{Action: StopStandby, Epoch: 1, Reason: "diverged"},
		{Action: BeginPromotion, Epoch: 1, Force: true, Shards: 2},
		{Action: FinishPromotion, Epoch: 2, Resume: 99},
		{Action: Demote, Epoch: 3, Successor: incarnation(2)},
		{Action: RecoverDemotion, Epoch: 3},
	} {
		commands = append(commands, UpdateStream{Name: name("s"), Change: Change{Mirror: step}})
	}
	golden(t, "testdata/commands-v8-mirror.jsonl", 8, commands)
	for _, cmd := range commands {
		if got := Requires(cmd); got != capability.Standby {
			t.Errorf("Requires(%+v): got %s, want %s", cmd, got, capability.Standby)
		}
	}
}

func TestStandbyFollowsOnlyItsSource(t *testing.T) {
	cfg := testConfig(t)
	c := open(t, cfg)
	testkit.Must(t, c.FinalizeNew(8))
	for i, want := range []error{nil, nil, ErrExists} {
		if _, _, err := c.CreateFrom(createStandby(incarnation(2 + i/2))); !errors.Is(err, want) {
			t.Fatalf("creation %d: got %v, want %v", i, err, want)
		}
	}
	older := followTwoShards()
	older.Source.Version, older.Spec.TailBytes = 2, MinTailBytes
	for _, tc := range []struct {
		what   string
		change Change
		want   error
	}{
		{"follow", Change{Mirror: followTwoShards()}, nil},
		{"follow older settings", Change{Mirror: older}, nil},
		{"set the owner", Change{Owner: &ownerA}, nil},
		{"add a shard", Change{Shards: new(uint32(3))}, ErrStandby},
		{"end the epoch", Change{Step: &EpochStep{Action: EndEpoch, Epoch: 2}}, ErrStandby},
		{"demote", Change{Mirror: &MirrorStep{Action: Demote, Epoch: 1, Successor: incarnation(2)}}, ErrConflict},
		{"promote fewer shards", Change{Mirror: &MirrorStep{Action: BeginPromotion, Epoch: 1, Shards: 1}}, ErrConflict},
		{"stop", Change{Mirror: &MirrorStep{Action: StopStandby, Epoch: 1, Reason: "diverged"}}, nil},
		{"follow after the stop", Change{Mirror: followTwoShards()}, ErrConflict},
		{"promote after the stop", Change{Mirror: &MirrorStep{Action: BeginPromotion, Epoch: 1, Shards: 2}}, ErrConflict},
	} {
		if _, err := c.Update(name("s"), tc.change); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.what, err, tc.want)
		}
		if e := c.State().Lookup(name("s")); e.Spec != *followTwoShards().Spec || e.Version != 3 || !slices.Equal(e.FirstOffsets, []uint64{5, 2}) {
			t.Fatalf("%s: got %+v, want version 3 of the source, with the first offsets 5 and 2", tc.what, e)
		}
	}
	_, _, err := c.Create(StreamSpec{Name: name("demoted")}, "")
	testkit.Must(t, err)
	_, err = c.Update(name("demoted"), Change{Mirror: &MirrorStep{Action: Demote, Successor: incarnation(99)}})
	testkit.Must(t, err)
	goldenFile(t, "testdata/catalog-v9-mirror.json", cfg, c)
}

func TestStandbyIgnoresButRetainsTheTombstone(t *testing.T) {
	st := emptyStandalone(t)
	for _, step := range []struct {
		cmd  Command
		want uint64
	}{
		{CreateStream{Spec: StreamSpec{Name: name("s")}, Incarnation: incarnation(3)}, 0},
		{DeleteStream{Name: name("s"), Ends: []uint64{100}}, 101},
		{createStandby(incarnation(2)), 5},
		{DeleteStream{Name: name("s"), Ends: []uint64{7}}, 101},
	} {
		var r Result
		if st, r = st.Apply(0, step.cmd, epoch); r.Err != nil || st.FirstOffset(name("s")) != step.want {
			t.Fatalf("first offset after %+v: got %d, %v; want %d", step.cmd, st.FirstOffset(name("s")), r.Err, step.want)
		}
	}
}

func TestShardsAddedAfterAPlannedPromotionSkipLostOffsets(t *testing.T) {
	st, r := emptyStandalone(t).Apply(0, createStandby(incarnation(2)), epoch)
	for _, change := range []Change{
		{Mirror: &MirrorStep{Action: BeginPromotion, Epoch: 1, Shards: 1}},
		{Mirror: &MirrorStep{Action: FinishPromotion, Epoch: 2, Resume: 99}},
		{Shards: new(uint32(2))},
	} {
		st, r = st.Apply(0, UpdateStream{Name: name("s"), Change: change}, epoch)
		testkit.Must(t, r.Err)
	}
	if got, want := r.Entry.FirstOffsets, []uint64{5, 99}; !slices.Equal(got, want) {
		t.Errorf("add a shard: got first offsets %v, want %v", got, want)
	}
}

// Every step that was valid at some time can arrive late, and more than once.
func TestStaleStepsNeverMakeBothStreamsWritable(t *testing.T) {
	empty := emptyStandalone(t)
	for seed := range uint64(20) {
		var sides [2]*State
		sides[0], _ = empty.Apply(0, CreateStream{Spec: StreamSpec{Name: name("s")}, Incarnation: incarnation(2)}, epoch)
		sides[1], _ = empty.Apply(0, createStandby(incarnation(2)), epoch)
		random, sent := rand.New(rand.NewPCG(seed, 0)), [2][]MirrorStep{}
		role := func(i int) Mirror { return sides[i].Lookup(name("s")).Mirror }
		for range 200 {
			i := random.IntN(2)
			step := MirrorStep{Action: FollowSource, Epoch: role(i).Epoch, Shards: 1, Successor: incarnation(1 + i), Spec: &StreamSpec{}}
			switch own, other := role(i), role(1-i); {
			case len(sent[i]) > 0 && random.IntN(2) == 0:
				step = sent[i][random.IntN(len(sent[i]))]
			case !own.Standby:
				step.Action = Demote
			case own.Promoting:
				step.Action = FinishPromotion
			case other.Demoted && other.Turn == own.Turn+1 && random.IntN(3) == 0:
				step.Action = AbortSwitch
			case other.Demoted && other.Turn == own.Turn+1,
				own.Demoted && other.Reason == mirrorrole.SwitchAborted && other.Turn == own.Turn+1:
				step.Action = BeginPromotion
			case other.Standby:
				continue
			}
			sent[i] = append(sent[i], step)
			if sides[i], _ = sides[i].Apply(0, UpdateStream{Name: name("s"), Change: Change{Mirror: &step}}, epoch); !role(0).Standby && !role(1).Standby {
				t.Fatalf("seed %d, after %+v: got %+v and %+v, want a standby", seed, step, role(0), role(1))
			}
		}
		if got := role(0).Turn; got < 5 {
			t.Errorf("seed %d: got %d switches, want at least 5", seed, got)
		}
	}
}
