package service

import (
	"context"
	"testing"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

type countingConfirmer struct {
	stream.Proposer

	calls int
}

func (c *countingConfirmer) ConfirmLeader(context.Context) error {
	c.calls++
	return nil
}

func TestSearchDoesNotConfirmAMarkTwice(t *testing.T) {
	const mark = 5
	log, _, err := seglog.Open(seglog.Config{FS: faultfs.New(1), Dir: "/log", First: mark})
	testkit.Must(t, err)
	leader := &countingConfirmer{}
	shard, err := stream.OpenReplica(stream.Config{}, stream.Replicated{Proposer: leader, Log: stream.Segments(log), State: stream.ReplicaState{First: mark, Next: mark}})
	testkit.Must(t, err)
	defer func() { _, _ = shard.Close(context.Background(), stream.EndDeleted), log.Close() }()
	c := &Call{svc: &Service{}}
	c.Shard, c.Stream = shard, stream.NewStream(stream.Name{}, "", stream.Memory, wire.RoutingModulo, []stream.Place{shard})
	for offset, want := range map[uint64]int{0: 1, mark: 0, mark + 1: 1} {
		leader.calls = 0
		if _, err := shardBounds(t.Context(), c, &wire.ShardBounds{Offset: offset, SearchMillis: new(int64(1))}); err != nil || leader.calls != want {
			t.Errorf("search up to offset %d: got %d confirmations and error %v, want %d", offset, leader.calls, err, want)
		}
	}
}
