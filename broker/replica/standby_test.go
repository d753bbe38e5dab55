package replica

import (
	"bytes"
	"errors"
	"testing"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

func standbyImport(epoch, base uint64) stream.Import {
	frame := wire.AppendOffsetFrame(nil, base, region("copied"))
	return stream.Import{Epoch: epoch, Records: []seglog.Record{{Kind: seglog.KindEvents, Base: base, Count: 1, TimeMicros: 1, Frame: frame}}}
}

// producersImport has a producer that standbyImport's records lack.
func producersImport(epoch, end uint64) stream.Import {
	state, r := stream.NewProducerState(), standbyImport(epoch, 1).Records[0]
	r.HasProducer, r.Producer, r.Sequence = true, 7, 5
	state.Replay(r)
	return stream.Import{Epoch: epoch, Producers: state.Snapshot(), ProducersAt: end}
}

func TestGoldenProducersImport(t *testing.T) {
	entry, err := encodeImport(testKey(1), producersImport(2, 3))
	testkit.Must(t, err)
	golden(t, "entry-producers", entry)
}

func TestGoldenStandbyImport(t *testing.T) {
	in := standbyImport(2, 3)
	in.Recovery = 4
	entry, err := encodeImport(testKey(1), in)
	testkit.Must(t, err)
	golden(t, "entry-standby", entry)
}

func TestRoleSurvivesSnapshotsAndElections(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		k, late := b.lead(0), b.nodes[2]
		key := b.openShard(k, 0, Opening{})
		setRole := func(standby bool, epoch, want uint64) {
			t.Helper()
			if got, err := k.shard(key).SetRole(t.Context(), stream.Role{Standby: standby, Epoch: epoch}); got != want || err != nil {
				t.Fatalf("set the role of epoch %d: got offset %d and %v, want %d", epoch, got, err, want)
			}
		}
		tryImport := func(in stream.Import, want error) {
			t.Helper()
			if _, err := k.g.Import(t.Context(), key, in); !errors.Is(err, want) {
				t.Fatalf("import %+v: got %v, want %v", in, err, want)
			}
		}
		k.mustPublish(key, "own")
		b.settle()
		late.pause(true)
		k = b.lead(1)
		setRole(true, 2, 1)
		tryImport(standbyImport(2, 1), nil)
		tryImport(standbyImport(2, 1), stream.ErrImportOffset)
		tryImport(standbyImport(1, 2), shardstate.ErrRole)
		tryImport(stream.Import{Recovery: 1}, nil)
		tryImport(producersImport(1, 2), shardstate.ErrRole)
		tryImport(producersImport(2, 3), stream.ErrImportOffset)
		tryImport(producersImport(2, 2), nil)
		tryImport(producersImport(2, 2), nil)
		k.snapshot()
		testkit.Must(t, late.install(k))
		late.pause(false)
		k = b.lead(2)
		setRole(false, 1, 2)
		_, trimErr := k.shard(key).Trim(t.Context(), stream.Trim{Before: 1, Unconditional: true})
		for op, err := range map[string]error{"publish to": k.publish(key, "x").Err, "trim": trimErr} {
			if !errors.Is(err, stream.ErrStandby) {
				t.Errorf("%s a standby: got %v, want %v", op, err, stream.ErrStandby)
			}
		}
		tryImport(standbyImport(2, 2), nil)
		setRole(false, 3, 3)
		tryImport(standbyImport(2, 3), shardstate.ErrRole)
		tryImport(producersImport(2, 3), shardstate.ErrRole)
		k.mustPublish(key, "promoted")
		b.checkReplicasEqual(key)
		if got, want := late.shard(key).State().Producers, producersImport(2, 2).Producers; !bytes.Equal(got, want) {
			t.Errorf("producers after a snapshot: got %x, want %x", got, want)
		}
	})
}
