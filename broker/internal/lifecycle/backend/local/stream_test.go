package local

import (
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
)

// A recreated stream must not reuse the offset of a write that commits after the deletion.
func TestFinalOffsetCoversUnconfirmedWrites(t *testing.T) {
	fs := faultfs.New(1)
	e := &catalog.Entry{Spec: catalog.StreamSpec{Shards: 1, Durability: catalog.Durable}, FirstOffsets: []uint64{7}}
	var k Shard
	var err error
	k.Shard.Shard, err = stream.Open(stream.Config{}, func(h stream.Hooks) (stream.Log, error) {
		l, _, err := seglog.Open(seglog.Config{FS: fs, Dir: "log", First: 7, Committed: h.Committed})
		return stream.Segments(l), err
	})
	if err != nil {
		t.Fatal(err)
	}
	publish := func() <-chan stream.Result {
		answer := make(chan stream.Result, 1)
		k.Publish(&stream.Publish{
			Records: wire.Records{Count: 1, Bytes: wire.AppendRecord(nil, []byte("x"))},
			Done:    func(r stream.Result) { answer <- r },
		})
		return answer
	}
	if r := <-publish(); r.Err != nil || r.Offset != 7 {
		t.Fatalf("%+v", r)
	}
	hanging, release := fs.Hold(faultfs.OpDatasync, nil)
	defer release()
	late := publish()
	<-hanging
	if end := finalOffset(e, 0, &k); end != 9 {
		t.Errorf("end %v, want 9", end)
	}
	release()
	if r := <-late; r.Err != nil || r.Offset != 8 {
		t.Errorf("%+v", r)
	}
	if err := k.Release(t.Context(), stream.EndDeleted); err != nil {
		t.Error(err)
	}
}
