package stream

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

var appendAndStore = shardstate.Command{Appends: true, Machine: shardstate.Register(200, func(tx *shardstate.Tx, _ []byte) (any, error) {
	tx.Put(shardstate.TableCache, "last", nil, tx.Append(nil))
	return tx.Next(), nil
})}

func TestViewsMatchTheCommittedMark(t *testing.T) {
	s, err := Open(Config{}, nil)
	testkit.Must(t, err)
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for range 200 {
				result, err := s.Execute(t.Context(), appendAndStore)
				view, readErr := s.ReadState(t.Context())
				last, _ := view.Get(shardstate.TableCache, "last")
				if end, _ := result.(uint64); err != nil || readErr != nil || view.Next < end || last.Version != view.Next-1 {
					t.Errorf("wrote up to %d, read version %d at mark %d: %v, %v", end, last.Version, view.Next, err, readErr)
				}
			}
		})
	}
	writers.Wait()
	testkit.Must(t, s.Close(t.Context(), EndMoved))
	_, err = s.Execute(t.Context(), appendAndStore)
	if _, readErr := s.ReadState(t.Context()); !errors.Is(err, ErrNotLeader) || !errors.Is(readErr, ErrNotLeader) {
		t.Errorf("after a move: %v, %v", err, readErr)
	}
}

func TestFirstCommandNeedsClusterSupport(t *testing.T) {
	enabled := false
	s, err := Open(Config{StateEnabled: func() bool { return enabled }}, nil)
	testkit.Must(t, err)
	defer func() { testkit.Must(t, s.Close(context.Background(), EndShutdown)) }()
	_, err = s.Execute(t.Context(), appendAndStore)
	if e, ok := errors.AsType[*Error](err); !ok || e.Code != wire.CodeFeatureNotEnabled || s.Mark() != 0 {
		t.Fatalf("got %v at mark %d", err, s.Mark())
	}
	for _, enabled = range []bool{true, false} { // a broker that is down must not disable existing state
		_, err = s.Execute(t.Context(), appendAndStore)
		testkit.Must(t, err)
	}
}

// firstOnly completes the first publish and abandons the others.
type firstOnly struct{ proposed int }

func (f *firstOnly) Propose(_ *Shard, p *Publish) {
	if f.proposed++; f.proposed == 1 {
		p.Done(Result{Value: "done"})
	}
}

func TestExecuteAllReportsEachCommandOnceAtItsDeadline(t *testing.T) {
	s := openReplica(t, Config{}, newReplicaLog(0), ReplicaState{}, &firstOnly{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var reported []int
	s.ExecuteAll(ctx, []shardstate.Command{appendAndStore, appendAndStore, appendAndStore}, func(i int, result any, err error) {
		reported = append(reported, i)
		if i == 0 && (result != "done" || err != nil) || i > 0 && !errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("command %d: %v, %v", i, result, err)
		}
	})
	if !slices.Equal(reported, []int{0, 1, 2}) {
		t.Errorf("reported %v", reported)
	}
}

func FuzzConditionalCommands(f *testing.F) {
	f.Add((&conditionalWrite{records: withOrigin(wire.RecordsOf(nil), wire.Attributes{}, "p"), payload: shardstate.AppendChanges(nil, shardstate.Change{Key: "k"})}).encode())
	conditions, _ := encodeConditions([]StateCondition{{Key: "k", Absent: true}, {Key: "j", Version: 1}})
	f.Add((&conditionalWrite{records: wire.RecordsOf(nil), payload: codec.AppendField(nil, conditions)}).encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, machine := range []shardstate.MachineID{commitMachine, commitIfMachine, publishIfMachine, trimMachine} {
			batch := new(shardstate.State).Begin()
			out := batch.Run(shardstate.Command{Machine: machine, Appends: true, Data: data}, shardstate.Input{})
			_, err := wire.ParseRegion(out.Records.Count, out.Records.AppendRegion(nil), len(out.Records.Meta) > 0)
			if err != nil || out.Err != nil && batch.Finish().Size() > 0 {
				t.Fatalf("machine %d: %+v, %v", machine, out, err)
			}
		}
	})
}

func TestUndoDataIsNotExchangedWithClients(t *testing.T) {
	r := wire.RecordsOf([]byte("event"))
	r.Meta = r.Meta.Append(1, wire.Attributes{Keyed: true, Key: []byte("key"), Private: []byte("undo")})
	if frame := (EventShape{}).appendWithMetadata(nil, wire.Events{HasOffsets: true, Records: r}, 1); bytes.Contains(frame, []byte("undo")) || !bytes.Contains(frame, []byte("key")) {
		t.Errorf("delivered %q", frame)
	}
	if r.CheckMetadata() == nil {
		t.Error("a client can publish undo data")
	}
}
