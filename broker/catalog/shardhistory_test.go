package catalog

import (
	"errors"
	"reflect"
	"testing"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestShardHistorySurvivesTheLogSnapshotsAndBootstrap(t *testing.T) {
	st, limits := New(), Settings{}.withDefaults()
	apply := func(cmd Command) error {
		data, err := EncodeCommand(cmd, epoch)
		testkit.Must(t, err)
		cmd, _, err = DecodeCommand(data)
		testkit.Must(t, err)
		var r Result
		st, r = st.applyWithLimits(0, cmd, epoch, limits)
		return r.Err
	}
	grow := func(shards uint32, tails ...uint64) Command {
		change := Change{Shards: &shards}
		if tails != nil {
			change.Addition = &wire.ShardAddition{From: uint32(len(tails)), To: shards, TimeMicros: 10, Tails: tails}
		}
		return UpdateStream{Name: name("s"), Change: change}
	}
	for _, cmd := range []Command{
		CreateStream{Spec: StreamSpec{Name: name("s")}, Incarnation: incarnation(1)},
		grow(2),
		Finalize{Version: 7},
		grow(3, 1, 2), grow(3, 3, 4), grow(5, 5, 6, 7),
	} {
		testkit.Must(t, apply(cmd))
	}
	if Requires(grow(2)) != capability.Base || Requires(grow(2, 1)) != capability.ShardHistory {
		t.Error("only a recorded addition requires the capability")
	}
	if err := apply(grow(6, 5, 6, 7)); !errors.Is(err, ErrConflict) {
		t.Errorf("an addition with tails from before the previous addition: %v", err)
	}
	want := wire.ShardHistory{{From: 2, To: 3, TimeMicros: 10, Tails: []uint64{1, 2}}, {From: 3, To: 5, TimeMicros: 10, Tails: []uint64{5, 6, 7}}}
	loaded, err := DecodeState("snapshot", encoded(t, st))
	testkit.Must(t, err)
	if got := loaded.Lookup(name("s")).ShardHistory; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if v := CommandVersion(ImportStreams{Entries: st.List()}); v != 7 {
		t.Errorf("the import has version %d", v)
	}
	origin := &Origin{Source: "backup", ResumeOffset: 9, FirstOffsets: []uint64{0}, ShardHistory: want}
	if apply(CreateStream{Spec: StreamSpec{Name: name("copy")}, Incarnation: incarnation(2), Origin: origin}) == nil {
		t.Error("a stream with one shard was restored with a history of five")
	}
}
