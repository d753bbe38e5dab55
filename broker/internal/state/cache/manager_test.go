package cache

import (
	"errors"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestScanReadsOneSnapshotUntilItExpires(t *testing.T) {
	shard, err := stream.Open(stream.Config{}, nil)
	testkit.Must(t, err)
	defer func() { testkit.Must(t, shard.Close(t.Context(), stream.EndShutdown)) }()
	write := func(op Op, key string) {
		_, err := Write{Op: op, Key: key, Value: make([]byte, pageBytes)}.Execute(t.Context(), shard, 1<<20)
		testkit.Must(t, err)
	}
	for _, key := range []string{"a", "p1", "p2", "p3", "z"} {
		write(Put, key)
	}
	var m Manager
	filter := wire.CacheFilter{Prefix: "p"}
	first, err := m.Scan(t.Context(), shard, filter, nil)
	testkit.Must(t, err)
	write(Delete, "p2")
	second, err := m.Scan(t.Context(), shard, filter, first.Next)
	testkit.Must(t, err)
	if pinned, _ := shard.LogPin(); first.Total != 3 || second.Entries[0].Key != "p2" || second.Offset != 5 || pinned != 5 {
		t.Errorf("total %d, second key %q, offset %d, pin %d", first.Total, second.Entries[0].Key, second.Offset, pinned)
	}
	for ; m.ticks <= snapshotTicks+2*pinTicks; m.ticks++ {
		m.maintain(shard)
	}
	_, err = m.Scan(t.Context(), shard, filter, second.Next)
	if pinned, _ := shard.LogPin(); !errors.As(err, new(*stream.CursorError)) || pinned != unpinned {
		t.Errorf("an abandoned scan returns %v and pins offset %d", err, pinned)
	}
}
