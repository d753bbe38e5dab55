package client

import (
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
)

func TestPrefetchLimitCountsMetadata(t *testing.T) {
	s := &shardConsumer{consumer: &consumer{cfg: ConsumeConfig{Concurrency: 2}, jobs: make(chan *job, 1)}}
	half := make([]byte, maxPrefetchBytes/2)
	s.dispatch([]Delivery{{Metadata: &Metadata{Key: half, Headers: []Header{{"h", half}}}}})
	if n := s.recordsToClaim(time.Time{}); n != 0 {
		t.Errorf("wants %d records at the limit", n)
	}
	s.finish(<-s.jobs, wire.GroupRange{})
	if s.unfinishedBytes != 0 {
		t.Errorf("%d bytes remain", s.unfinishedBytes)
	}
}
