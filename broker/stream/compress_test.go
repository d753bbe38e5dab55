package stream

import (
	"bytes"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport/framezip"
)

func TestCompressionIsNegotiatedAndShared(t *testing.T) {
	s, _ := datedShard(t)
	s.SetCompression(true)
	var subs []*Subscription
	for id, offered := range []bool{false, true, true} {
		sub, err := s.Subscribe(SubscribeOptions{ID: uint64(id), Offsets: true, Compressed: offered})
		if err != nil {
			t.Fatal(err)
		}
		defer sub.Close()
		subs = append(subs, sub)
	}
	publishRecords(t, s, wire.RecordsOf(make([]byte, 4096)))
	var got [3]Piece
	for i, sub := range subs {
		got[i], _ = sub.Next(largeFrameBytes, largeFrameBytes)
	}
	_, expanded, err := framezip.Expand(nil, got[1].Bytes[wire.HeaderLen:])
	if err != nil || !bytes.Equal(expanded, got[0].Bytes[wire.HeaderLen:]) {
		t.Errorf("the compressed frame does not expand to the plain one: %v", err)
	}
	if &got[1].Bytes[0] != &got[2].Bytes[0] {
		t.Error("the batch was compressed twice")
	}
}
