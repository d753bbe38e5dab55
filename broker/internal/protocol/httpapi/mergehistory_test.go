package httpapi

import (
	"bytes"
	"context"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/shardplan"
)

func TestMergeReleasesTheWriteLockAfterADisconnectInsideAnEvent(t *testing.T) {
	out := &eventWriter{sink: brokenSink{}, writeLock: make(chan struct{}, 1), cursor: cursor{earliest, earliest}}
	out.ctx, out.abort = context.WithCancel(t.Context())
	event := textShape{}.appendEvent(nil, &stream.Record{Payload: bytes.Repeat([]byte("x"), spliceBytes)})
	b := backlog{shardWriter: shardWriter{out: out}, encoded: event, events: []rankedEvent{{size: len(event)}}}
	if err := b.sendAdmitted(shardplan.Layout{}.NewMerge(2)); err == nil {
		t.Fatal("the write succeeded")
	}
	if !out.tryLock() {
		t.Error("the write lock is still held, so the response can never be closed")
	}
}

type brokenSink struct{ sink }

func (brokenSink) write(context.Context, []byte) error { return context.Canceled }

func TestShardsThatMayHaveOlderRecords(t *testing.T) {
	grown := wire.ShardHistory{{From: 1, To: 2}, {From: 2, To: 3}}
	for shard, want := range []bool{true, true, false} {
		if got := mayHaveOlderRecords(grown, shard); got != want {
			t.Errorf("shard %d: got %t, want %t", shard, got, want)
		}
	}
	if mayHaveOlderRecords(nil, 0) {
		t.Error("a stream without added shards has older records")
	}
}
