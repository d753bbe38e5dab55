package kafkagroups

import (
	"bytes"
	"compress/flate"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func startCoordinator(t *testing.T, store *Store) (*Coordinator, *atomic.Uint64) {
	log, term := slog.New(slog.DiscardHandler), new(atomic.Uint64)
	term.Store(1)
	c := NewCoordinator(memory.New(64<<20, log), store, log, nil, func() (uint64, bool) { return term.Load(), true })
	var running sync.WaitGroup
	running.Go(func() { c.Run(t.Context()) })
	t.Cleanup(func() {
		running.Wait()
		c.Close()
	})
	return c, term
}

// storeFixture is a coordinator with a catalog whose writes take writeTime.
type storeFixture struct {
	*Coordinator

	t             *testing.T
	term          *atomic.Uint64
	failing, full atomic.Bool
	writes        atomic.Int64
}

const writeTime = 50 * time.Millisecond

func simulateStore(t *testing.T, test func(*testing.T, *storeFixture)) {
	testkit.Simulate(t, func(t *testing.T) {
		stored, err := catalog.Open(catalog.Config{InMemory: true})
		testkit.Must(t, err)
		testkit.Must(t, stored.Finalize(7))
		f := &storeFixture{t: t}
		write := func(_ context.Context, _ uint64, cmd catalog.StoreKafkaGroups) error {
			f.writes.Add(1)
			if time.Sleep(writeTime); f.failing.Load() {
				return errors.New("injected failure")
			}
			return stored.StoreKafkaGroups(cmd)
		}
		f.Coordinator, f.term = startCoordinator(t, &Store{State: stored.State, Write: write, DiskFull: f.full.Load})
		test(t, f)
	})
}

func (f *storeFixture) want(code int16, m *wire.KafkaGroup) *result {
	f.t.Helper()
	r := f.Serve(f.t.Context(), m)
	if r.Code != code {
		f.t.Errorf("%s: code %d, want %d", m.Op, r.Code, code)
	}
	return r
}

func (f *storeFixture) joinAndSync(m *wire.KafkaGroup) *result {
	f.t.Helper()
	joined := f.want(0, m)
	f.want(0, memberRequest(wire.KafkaSync, joined))
	return joined
}

func TestExpiredMemberStaysFencedInTheNextTerm(t *testing.T) {
	simulateStore(t, func(t *testing.T, f *storeFixture) {
		var a, b *result
		var members sync.WaitGroup
		members.Go(func() { a = f.joinAndSync(joinRequest("", "", "range")) })
		members.Go(func() { b = f.joinAndSync(joinRequest("", "", "range")) })
		members.Wait()
		time.Sleep(6 * time.Second)
		f.want(0, memberRequest(wire.KafkaHeartbeat, a))
		time.Sleep(4 * time.Second)
		for range 2 {
			f.want(codeUnknownMemberID, memberRequest(wire.KafkaCommit, b))
			f.want(codeRebalanceInProgress, memberRequest(wire.KafkaHeartbeat, a))
			f.want(0, memberRequest(wire.KafkaCommit, a))
			f.term.Add(1)
		}
		time.Sleep(12 * time.Second)
		if hasGroups(f.store.State()) || f.memory.Used(memory.Subscriptions) != 0 {
			t.Error("a group that received no request in its term outlived its sessions")
		}
	})
}

func TestAssignmentIsWithheldUntilItIsStored(t *testing.T) {
	simulateStore(t, func(_ *testing.T, f *storeFixture) {
		a := f.want(0, joinRequest("", "", "range"))
		f.failing.Store(true)
		f.want(codeCoordinatorNotAvailable, memberRequest(wire.KafkaSync, a))
		f.want(0, memberRequest(wire.KafkaHeartbeat, a))
		f.failing.Store(false)
		f.want(0, memberRequest(wire.KafkaSync, a))
		f.term.Add(1)
		f.want(0, memberRequest(wire.KafkaCommit, a))
	})
}

func TestGroupThatCannotBeStoredLeavesNoOutdatedMembers(t *testing.T) {
	simulateStore(t, func(_ *testing.T, f *storeFixture) {
		for _, full := range []bool{false, true} {
			old := f.joinAndSync(joinRequest("", "a", "range"))
			restart := joinRequest("", "a", "range")
			if f.full.Store(full); !full {
				restart.Protocols[0].Data = make([]byte, catalog.MaxKafkaGroupBytes)
				_, _ = rand.Read(restart.Protocols[0].Data)
			}
			f.want(0, memberRequest(wire.KafkaCommit, f.joinAndSync(restart)))
			f.term.Add(1)
			f.want(codeUnknownMemberID, memberRequest(wire.KafkaCommit, old))
		}
	})
}

// The time spent on encoding counts against the timeout of the write, even if the result is discarded.
func TestOversizedGroupEndsItsBatch(t *testing.T) {
	stored, err := catalog.Open(catalog.Config{InMemory: true})
	testkit.Must(t, err)
	testkit.Must(t, stored.Finalize(7))
	store := &Store{State: stored.State, DiskFull: func() bool { return false }}
	c := NewCoordinator(nil, store, slog.New(slog.DiscardHandler), nil, func() (uint64, bool) { return 0, true })
	defer c.Close()
	c.load(0)
	m := joinRequest("", "", "range")
	m.Protocols[0].Data, m.SessionMS, m.RebalanceMS = make([]byte, catalog.MaxKafkaGroupBytes), 600_000, 600_000
	_, _ = rand.Read(m.Protocols[0].Data)
	for _, name := range []string{"a", "b", "c"} {
		c.whenLoaded(t.Context(), func() { c.execute(groupKey{name: name}, m) })
	}
	if _, err := (&storeWorker{c: c}).write(t.Context(), 0, c.backlog); err != nil || c.backlog.stored != 1 {
		t.Errorf("one write encoded %d oversized groups: %v", c.backlog.stored, err)
	}
}

func TestRebalanceStormLeavesTheCatalogHalfIdle(t *testing.T) {
	simulateStore(t, func(t *testing.T, f *storeFixture) {
		time.Sleep(rejoinWindow)
		start := time.Now()
		var groups sync.WaitGroup
		for i := range 50 {
			groups.Go(func() {
				for range 5 {
					m := joinRequest("", "a", "range")
					m.Group = fmt.Sprint(i)
					f.want(0, m)
				}
			})
		}
		groups.Wait()
		if writes, took := f.writes.Load(), time.Since(start); writes > 10 || took < time.Duration(2*writes-1)*writeTime {
			t.Errorf("250 rebalances caused %d writes in %v", writes, took)
		}
	})
}

// deflated returns a short text as one uncompressed DEFLATE block, which a fuzzer can mutate.
func deflated(text []byte) []byte {
	n := uint16(len(text))
	return append(binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint16([]byte{1}, n), ^n), text...)
}

func TestSnapshotGolden(t *testing.T) {
	want := testkit.ReadFile(t, "testdata/snapshot.json")
	g, err := restoreGroup(deflated(want), time.Unix(1, 0))
	testkit.Must(t, err)
	got, err := io.ReadAll(flate.NewReader(bytes.NewReader(new(snapshotEncoder).encode(g.snapshot()))))
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %s, %v", got, err)
	}
}

func FuzzRestoreGroup(f *testing.F) {
	f.Add(testkit.ReadFile(f, "testdata/snapshot.json"))
	f.Fuzz(func(t *testing.T, text []byte) {
		g := newTestGroup(t)
		var err error
		if g.group, err = restoreGroup(deflated(text), g.now); err != nil {
			return
		}
		g.do(joinRequest("", "a", "range"))
		for range 2 { // a member that waits for a rebalance expires only after it
			g.pass(1000 * time.Hour)
		}
		if !g.unused() || g.bytes != 0 {
			t.Errorf("the abandoned group is %+v", g.group)
		}
	})
}
