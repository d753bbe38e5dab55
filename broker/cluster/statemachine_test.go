package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/quorum"
)

var noon = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

// machineFixture is a state machine and the entries applied to it.
type machineFixture struct {
	t       *testing.T
	m       *stateMachine
	changes int
	lost    error
	entries [][]byte // by index, from 1
}

func newMachineFixture(t *testing.T) *machineFixture {
	tp := &machineFixture{t: t}
	tp.m = newMachine(func(*catalog.State) { tp.changes++ }, func(err error) { tp.lost = err })
	return tp
}

func (tp *machineFixture) entry(cmd catalog.Command) (id string, data []byte) {
	tp.t.Helper()
	id, data, err := newEntry(cmd, 0, noon)
	if err != nil {
		tp.t.Fatal(err)
	}
	return id, data
}

func (tp *machineFixture) apply(data []byte) applyResult {
	tp.t.Helper()
	tp.entries = append(tp.entries, data)
	done, ok := tp.m.Apply(uint64(len(tp.entries)), 1, data).(applyResult)
	if !ok {
		tp.t.Fatal("no outcome")
	}
	return done
}

func (tp *machineFixture) do(cmd catalog.Command) catalog.Result {
	tp.t.Helper()
	_, data := tp.entry(cmd)
	return tp.apply(data).result
}

func bootstrapCommand() catalog.FoundCluster {
	return catalog.FoundCluster{Cluster: "c1", Founder: catalog.Broker{NodeID: "a", Instance: "1", Peer: "a:1"}}
}

func (tp *machineFixture) manifest() []byte {
	tp.t.Helper()
	s, err := tp.m.Snapshot()
	if err != nil {
		tp.t.Fatal(err)
	}
	defer s.Release()
	data, err := s.Persist()
	if err != nil {
		tp.t.Fatal(err)
	}
	return data
}

// The catalog is the same after restoring any snapshot and replaying from any earlier entry.
func TestStateMachineRestoresAndReplays(t *testing.T) {
	tp := newMachineFixture(t)
	if r := tp.do(bootstrapCommand()); r.Err != nil {
		t.Fatal(r.Err)
	}
	var manifests [][]byte
	for i, node := range []string{"b", "c", "d"} {
		tp.do(catalog.RegisterBroker{Broker: catalog.Broker{NodeID: node, Instance: "1", Peer: node + ":1"}})
		tp.do(catalog.SetDraining{Node: node, Draining: i == 1})
		manifests = append(manifests, tp.manifest())
	}
	want, err := tp.m.state.Load().Encode()
	if err != nil {
		t.Fatal(err)
	}
	for from, manifest := range manifests {
		for first := range tp.entries {
			again := newMachineFixture(t)
			if err := again.m.Recover(manifest); err != nil {
				t.Fatal(err)
			}
			for i, data := range tp.entries {
				if i >= first {
					again.m.Apply(uint64(i+1), 1, data)
				}
			}
			if first > 2*from+3 {
				continue // raft never leaves a gap after a snapshot
			}
			got, err := again.m.state.Load().Encode()
			if diff := cmp.Diff(string(got), string(want)); diff != "" || err != nil {
				t.Errorf("snapshot %d, entries from %d: %v\n%s", from, first, err, diff)
			}
		}
	}
	if err := newMachineFixture(t).m.Recover(nil); err != nil {
		t.Error(err)
	}
	restored := newMachineFixture(t)
	if err := restored.m.Restore(7, manifests[2], quorum.Server{}); err != nil || restored.changes != 1 {
		t.Errorf("got %v, %d changes", err, restored.changes)
	}
	if err := restored.m.Restore(8, nil, quorum.Server{}); err == nil {
		t.Error("an empty manifest is taken")
	}
}

// An entry that is in the log twice is applied once, even across a snapshot, and its waiter receives the first
// result.
func TestEntryIsAppliedOnce(t *testing.T) {
	tp := newMachineFixture(t)
	tp.do(bootstrapCommand())
	id, data := tp.entry(catalog.RegisterBroker{Broker: catalog.Broker{NodeID: "b", Instance: "1", Peer: "b:1"}})
	outcome, forget := tp.m.addWaiter(id)
	defer forget()
	tp.apply(data)
	if r := tp.do(catalog.RemoveBroker{Node: "b"}); r.Err != nil {
		t.Fatal(r.Err)
	}
	manifest := tp.manifest()
	tp.apply(data)
	if _, ok := tp.m.state.Load().Broker("b"); ok {
		t.Error("it was applied again")
	}
	if done := <-outcome; !done.result.Changed || done.index != 2 {
		t.Errorf("got %+v", done)
	}
	again := newMachineFixture(t)
	if err := again.m.Recover(manifest); err != nil {
		t.Fatal(err)
	}
	again.m.Apply(4, 1, data)
	if _, ok := again.m.state.Load().Broker("b"); ok {
		t.Error("it was applied again after a restart")
	}
	if at, _ := again.m.appliedIndex(); at != 4 {
		t.Errorf("got to %d", at)
	}
	again.m.mu.Lock()
	defer again.m.mu.Unlock()
	if len(again.m.waiters) != 0 {
		t.Error("somebody waits")
	}
}

func TestStateMachineExpiresOldEntryIDs(t *testing.T) {
	tp := newMachineFixture(t)
	tp.do(bootstrapCommand())
	for i := range 2 * maxRecentIDs {
		tp.do(catalog.SetDraining{Node: "a", Draining: i%2 == 0})
	}
	if n := len(tp.m.recentIDs); n != maxRecentIDs {
		t.Errorf("%d are remembered", n)
	}
}

// The state machine stops at an entry of a later release, takes no snapshot past it, and resumes there once it
// can decode it.
func TestEntryOfALaterRelease(t *testing.T) {
	for _, tc := range []struct{ name, entry string }{
		{"another version", `{"v":2,"id":"x","command":{}}`},
		{"another command", `{"v":1,"id":"x","command":{"version":1,"kind":"fly","at":"2026-11-30T12:00:00Z","command":{}}}`},
		{"another field", `{"v":1,"id":"x","command":{"version":1,"kind":"set_draining","at":"2026-11-30T12:00:00Z","command":{"node":"a","how":1}}}`},
		{"no JSON", `}`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tp := newMachineFixture(t)
			tp.do(bootstrapCommand())
			tp.apply([]byte(tc.entry))
			if !errors.Is(tp.lost, &Error{Code: CodeVersion}) {
				t.Errorf("got %v", tp.lost)
			}
			if r := tp.do(catalog.SetDraining{Node: "a", Draining: true}); r.Err == nil {
				t.Error("it goes on")
			}
			if b, _ := tp.m.state.Load().Broker("a"); b.Draining {
				t.Error("what came later was applied")
			}
			if _, err := tp.m.Snapshot(); err == nil {
				t.Error("a snapshot without the entry")
			}
			if at, _ := tp.m.appliedIndex(); at != 1 {
				t.Errorf("got to %d", at)
			}
		})
	}
}

func TestCorruptManifest(t *testing.T) {
	tp := newMachineFixture(t)
	tp.do(bootstrapCommand())
	manifest := string(tp.manifest())
	for _, bad := range []string{
		"", "{}", manifest[:len(manifest)/2], strings.Replace(manifest, `"v":1`, `"v":2`, 1), strings.Replace(manifest, `"state":"`, `"state":"AAAA`, 1),
	} {
		again := newMachineFixture(t)
		if err := again.m.Recover([]byte(bad)); err == nil {
			t.Errorf("%.60q is taken", bad)
		}
		if again.changes != 0 {
			t.Error("something changed")
		}
	}
}

// Entries written by earlier releases can be decoded.
func TestGoldenEntries(t *testing.T) {
	tp := newMachineFixture(t)
	for _, name := range []string{"entry-1.json", "entry-2.json"} {
		data, err := os.ReadFile(filepath.Join("testdata", "v1", name))
		if err != nil {
			t.Fatal(err)
		}
		if r := tp.apply(data).result; r.Err != nil || !r.Changed {
			t.Errorf("%s: %+v", name, r)
		}
	}
	manifest, err := os.ReadFile(filepath.Join("testdata", "v1", "manifest.json"))
	if err != nil {
		t.Fatal(err)
	}
	again := newMachineFixture(t)
	if err := again.m.Recover(manifest); err != nil {
		t.Fatal(err)
	}
	one, _ := tp.m.state.Load().Encode()
	two, _ := again.m.state.Load().Encode()
	if diff := cmp.Diff(string(one), string(two)); diff != "" || tp.m.state.Load().Cluster() != "c1" {
		t.Errorf("(-entries +manifest):\n%s", diff)
	}
}

func TestEntryOfADeposedLeaderHasNoEffect(t *testing.T) {
	m := newMachine(func(*catalog.State) {}, func(err error) { t.Error(err) })
	for i, want := range []error{catalog.ErrStale, nil} {
		id, data, err := newEntry(catalog.Finalize{Version: 7}, uint64(1+i), noon)
		if err != nil {
			t.Fatal(err)
		}
		outcome, _ := m.addWaiter(id)
		m.Apply(uint64(1+i), 2, data)
		if got := (<-outcome).result.Err; !errors.Is(got, want) || (m.state.Load().Finalized() == 7) != (want == nil) {
			t.Errorf("an entry for term %d, appended in term 2: got %v, want %v", 1+i, got, want)
		}
	}
}
