package catalog

import (
	"slices"
	"testing"

	"felix.dev/felix/broker/internal/capability"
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
	grow := func(shards uint32, at int64) Command {
		return UpdateStream{Name: name("s"), Change: Change{Shards: &shards, ShardsAddedAt: at}}
	}
	for _, cmd := range []Command{
		CreateStream{Spec: StreamSpec{Name: name("s")}, Incarnation: incarnation(1)},
		grow(2, 0),
		Finalize{Version: 7},
		grow(3, 10), grow(3, 11), grow(5, 20),
	} {
		testkit.Must(t, apply(cmd))
	}
	if Requires(grow(2, 0)) != capability.Base || Requires(grow(2, 1)) != capability.ShardHistory {
		t.Error("only a recorded addition requires the capability")
	}
	want := wire.ShardHistory{{From: 2, To: 3, TimeMicros: 10}, {From: 3, To: 5, TimeMicros: 20}}
	loaded, err := DecodeState("snapshot", encoded(t, st))
	testkit.Must(t, err)
	if got := loaded.Lookup(name("s")).ShardHistory; !slices.Equal(got, want) {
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
