package stream

import (
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// numberedPayload returns the payload of the record at an offset, so that an overwritten record can be recognized.
func numberedPayload(offset uint64) string {
	return strings.Repeat(strconv.FormatUint(1_000_000+offset, 10)+" ", 4<<10)
}

// publishNumbered publishes n records with the key "k".
func publishNumbered(t *testing.T, s *Shard, n int) {
	t.Helper()
	for range n {
		publishRecords(t, s, keyedBatch(numberedPayload(s.Mark()), "k"))
	}
}

func TestRingReusesBuffersThatNoReaderHasSeen(t *testing.T) {
	const records = 100 // about 14 chunks
	s := openShard(t, Config{TailBytes: 2 * maxChunkBytes}, nil)
	publishNumbered(t, s, 30)
	c := subscribeKeys(t, s, 1, latest, "k")
	buffers := map[*byte]bool{} // also keeps the buffers alive, so that no address recurs by chance
	for range records {
		publishNumbered(t, s, 1)
		buffers[&s.tail.chunks[len(s.tail.chunks)-1].buf[0]] = true
		c.drain(t)
	}
	if len(buffers) > 5 {
		t.Errorf("a ring of two chunks used %d buffers", len(buffers))
	}
	if len(c.offsets) != records {
		t.Fatalf("received %d of %d records", len(c.offsets), records)
	}
	for i, offset := range c.offsets {
		if c.payloads[i] != "k"+numberedPayload(offset) {
			t.Fatalf("record %d was overwritten", offset)
		}
	}
}

func TestRecordsSurviveEvictionOfTheirChunk(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would free the spare buffer
	s := openShard(t, Config{TailBytes: 4 * maxChunkBytes}, nil)
	publishNumbered(t, s, 60)
	page, _, err := s.Read(t.Context(), ReadOptions{From: s.Mark() - 1})
	testkit.Must(t, err)
	o := offered(1)
	o.Start = at(s.Oldest())
	sub := subscribe(t, s, o)
	var pieces [][]byte
	for range 2 { // the subscription reaches the second chunk through the link from the first
		p, status := sub.Next(maxChunkBytes, maxChunkBytes)
		if status != Ready {
			t.Fatalf("got status %v", status)
		}
		pieces = append(pieces, p.Bytes)
		sub.Advance(p)
	}
	publishNumbered(t, s, 100)
	if len(page) != 1 || string(page[0].Payload) != "k"+numberedPayload(page[0].Offset) {
		t.Error("a record that Read returned was overwritten")
	}
	for _, piece := range pieces {
		for _, e := range decode(t, piece) {
			if e.Payload != "k"+numberedPayload(e.Offset) {
				t.Errorf("record %d was overwritten in a piece", e.Offset)
			}
		}
	}
}

func TestReadersRaceWithBufferReuse(t *testing.T) {
	s := openShard(t, Config{TailBytes: 2 * maxChunkBytes}, nil)
	var readers sync.WaitGroup
	defer readers.Wait()
	for id := range uint64(20) {
		publishNumbered(t, s, 25)
		o := offered(id + 1)
		o.Start = earliest
		sub := subscribe(t, s, o)
		readers.Go(func() {
			for p, status := sub.Next(64<<10, 64<<10); status == Ready; p, status = sub.Next(64<<10, 64<<10) {
				for _, e := range decode(t, p.Bytes) {
					if e.Payload != "k"+numberedPayload(e.Offset) {
						t.Errorf("record %d was overwritten", e.Offset)
					}
				}
				sub.Advance(p)
			}
		})
	}
}
