package replica

import (
	"bytes"
	"errors"
	"testing"

	"felix.dev/felix/broker/internal/base/batchzip"
	"felix.dev/felix/broker/stream"
)

func TestEntryLimitsExpandedBytes(t *testing.T) {
	batch := batchzip.Batch{Size: maxExpandedEntryBytes * 2 / 5}
	w := proposer{g: new(Group)}
	w.g.cfg.EntryBytes = 1 << 20
	for range 5 {
		w.waiting = append(w.waiting, pendingPublish{p: &stream.Publish{Compressed: batch.Append(nil)}})
	}
	if got := len(w.takeLocked().items); got != 2 {
		t.Errorf("takeLocked: got %d batches, want 2", got)
	}
}

func TestGoldenCompressedItem(t *testing.T) {
	batch := batchzip.Batch{Codec: batchzip.Zstd, Count: 1, Size: 5, Data: []byte("not read")}
	p := &stream.Publish{Records: region("x"), Compressed: batch.Append(nil), HasProducer: true, Producer: 1, Sequence: 2, Epoch: 5}
	item := appendItem(nil, 3, p, false)
	golden(t, "item-compressed", item)
	if _, b, err := readItem(newReader(item)); err != nil || b.Records.Count != 1 || !bytes.Equal(b.Compressed, p.Compressed) || len(item) != itemSize(p) {
		t.Errorf("readItem of %d bytes: got %+v, %v, want %+v", len(item), b, err, p)
	}
	for n := range item {
		if _, _, err := readItem(newReader(item[:n])); !errors.Is(err, errBadEntry) {
			t.Errorf("readItem of the first %d bytes: got %v, want errBadEntry", n, err)
		}
	}
}
