package httpapi

import (
	"bytes"
	"context"
	"testing"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func TestMergeReleasesTheWriteLockAfterADisconnectInsideAnEvent(t *testing.T) {
	out := &eventWriter{sink: brokenSink{}, writeLock: make(chan struct{}, 1), eventID: eventID{cursor: cursor{earliest, earliest}}}
	out.ctx, out.abort = context.WithCancel(t.Context())
	event := textShape{}.appendEvent(nil, &stream.Record{Payload: bytes.Repeat([]byte("x"), spliceBytes)})
	b := backlog{shardWriter: shardWriter{out: out}, encoded: event, events: []rankedEvent{{size: len(event)}}}
	if err := b.sendAdmitted(wire.NewMerge(nil, wire.RoutingModulo, 2)); err == nil {
		t.Fatal("the write succeeded")
	}
	if !out.tryLock() {
		t.Error("the write lock is still held, so the response can never be closed")
	}
}

type brokenSink struct{ sink }

func (brokenSink) write(context.Context, []byte) error { return context.Canceled }

func TestShardsThatMayHaveOlderRecords(t *testing.T) {
	grown := wire.ShardHistory{{From: 1, To: 2, Tails: []uint64{3}}, {From: 2, To: 3, Tails: []uint64{5, 2}}}
	at := func(offset uint64) cursor { return cursor{wire.StartAt(offset), earliest, wire.StartAt(0)} }
	for _, tt := range []struct {
		name    string
		history wire.ShardHistory
		at      cursor
		shard   int
		after   time.Duration
		want    bool
	}{
		{"no addition", nil, nil, 0, time.Hour, false},
		{"first shard", grown, nil, 0, time.Hour, true},
		{"shard of an earlier addition", grown, at(5), 1, time.Hour, true},
		{"shard of the last addition", grown, nil, 2, 0, false},
		{"position before the tail", grown, at(4), 0, time.Hour, true},
		{"position at the tail", grown, at(5), 0, time.Hour, false},
		{"recent addition", grown, at(5), 0, time.Minute, true},
		{"position from before the addition", grown, at(5)[:2], 0, time.Hour, true},
		{"addition without tails", wire.ShardHistory{{From: 2, To: 3}}, at(5), 0, time.Hour, true},
	} {
		if got := mayHaveOlderRecords(tt.history, tt.at, tt.shard, time.UnixMicro(0).Add(tt.after)); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
