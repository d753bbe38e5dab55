package cluster

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestMoveRetainsProducersImportedAfterItsCheckpoint(t *testing.T) {
	simulateMove(t, admin.Retention{}, func(t *testing.T, f *moveFixture) {
		f.fill(32 << 10)
		opened, release := f.other().Disk().Hold(faultfs.OpOpen, func(name string) bool {
			return strings.HasPrefix(name, f.dir()) && strings.Contains(name, ".state")
		})
		m := f.begin()
		f.await("the checkpoint has begun", func() bool { return len(opened) > 0 })
		source, k := stream.NewProducerState(), f.shard(m.from)
		frame := wire.AppendOffsetFrame(nil, 0, wire.Records{Count: 1, Bytes: wire.AppendRecord(nil, []byte("x"))})
		source.Replay(seglog.Record{Count: 1, HasProducer: true, Producer: 7, Frame: frame})
		end, demoteErr := k.SetRole(t.Context(), stream.Role{Standby: true, Epoch: 1})
		_, importErr := k.Import(t.Context(), stream.Import{Epoch: 1, Producers: source.Snapshot(), ProducersAt: end})
		_, promoteErr := k.SetRole(t.Context(), stream.Role{Epoch: 2})
		want, _ := k.ProducerSnapshot()
		release()
		testkit.Must(t, errors.Join(demoteErr, importErr, promoteErr))
		f.settle()
		if got, _ := f.shard(m.to).ProducerSnapshot(); !bytes.Equal(got, want) {
			t.Errorf("producers after the move: got %x, want %x", got, want)
		}
	})
}
