package shardstate

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/internal/testkit"
)

var errRejected = errors.New("rejected")

// rejecting applies changes, appends a record and then fails.
var rejecting = Register(200, func(tx *Tx, data []byte) (any, error) {
	_, _ = machines[MachineLoad](tx, data)
	tx.Append(data)
	return nil, errRejected
})

func put(t Table, key, value string) Change {
	return Change{Table: t, Key: key, Entry: Entry{[]byte(value), 7}}
}

func stateOf(changes ...Change) *State {
	b := new(State).Begin()
	b.Run(Command{Machine: MachineLoad, Data: AppendChanges(nil, changes...)}, Input{})
	return b.Finish()
}

func contents(s *State) map[string]string {
	m := map[string]string{}
	for t := range Tables {
		for key, e := range s.From(t, "") {
			m[t.String()+key] = string(e.Value)
		}
	}
	return m
}

func encode(t testing.TB, s Snapshot) []byte {
	t.Helper()
	var b bytes.Buffer
	testkit.Must(t, s.Encode(&b))
	return b.Bytes()
}

func TestStatesMatchAModelAndNeverChange(t *testing.T) {
	rng := testkit.Rand(t)
	states, models := []*State{nil}, []map[string]string{{}}
	for range testkit.Cases(150, 2000) {
		last := len(states) - 1
		batch, model := states[last].Begin(), maps.Clone(models[last])
		for range rng.IntN(20) {
			c := put(Table(rng.IntN(2)), fmt.Sprint(rng.IntN(300)), fmt.Sprint(rng.IntN(1000)))
			c.Deleted = rng.IntN(3) == 0
			cmd := Command{Machine: MachineLoad, Appends: true, Data: AppendChanges(nil, put(c.Table, c.Key, "first"), c)}
			switch {
			case rng.IntN(4) == 0:
				cmd.Machine = rejecting
			case c.Deleted:
				delete(model, c.Table.String()+c.Key)
			default:
				model[c.Table.String()+c.Key] = string(c.Value)
			}
			if out := batch.Run(cmd, Input{}); errors.Is(out.Err, errRejected) != (cmd.Machine == rejecting) || out.Records.Count > 0 {
				t.Fatalf("outcome %+v of machine %d", out, cmd.Machine)
			}
		}
		replayed := states[last].Begin()
		testkit.Must(t, replayed.LoadPage(AppendChanges(nil, batch.Changes()...)))
		if replayed.Finish().Sum() != batch.Finish().Sum() {
			t.Fatal("the logged changes produce another state")
		}
		if rng.IntN(5) > 0 { // otherwise the batch is abandoned
			states, models = append(states, batch.Finish()), append(models, model)
		}
		batch.Release()
	}
	for i, s := range states {
		decoded, err := DecodeSnapshot(bytes.NewReader(encode(t, Snapshot{State: s})))
		testkit.Must(t, err)
		if d := decoded.State; !maps.Equal(contents(d), models[i]) || d.Size() != s.Size() || d.Revision() != s.Revision() {
			t.Fatalf("state %d is %v, want %v", i, contents(d), models[i])
		}
	}
}

// repeating appends each byte of its data as a record.
var repeating = Register(201, func(tx *Tx, data []byte) (any, error) {
	for i := range data {
		tx.Append(data[i : i+1])
	}
	return nil, nil
})

func TestCommandsOfABatchKeepTheirRecords(t *testing.T) {
	for range 2 { // the second batch can reuse the memory
		b := new(State).Begin()
		var outcomes []Outcome
		for n := range 100 {
			b.Run(Command{Machine: rejecting, Appends: true}, Input{})
			outcomes = append(outcomes, b.Run(Command{Machine: repeating, Appends: true, Data: bytes.Repeat([]byte{byte(n)}, n)}, Input{}))
		}
		for n, out := range outcomes {
			if want := bytes.Repeat([]byte{0, 0, 0, 1, byte(n)}, n); int(out.Records.Count) != n || !bytes.Equal(out.Records.Bytes, want) {
				t.Fatalf("command %d has %d records: %x", n, out.Records.Count, out.Records.Bytes)
			}
		}
		b.Release()
	}
}

func TestOversizedKeyChangesNothing(t *testing.T) {
	b := new(State).Begin()
	out := b.Run(Command{Machine: MachineLoad, Data: AppendChanges(nil, put(1, "a", ""), put(1, string(make([]byte, MaxKeyBytes+1)), ""))}, Input{})
	if s := b.Finish(); !errors.Is(out.Err, ErrLimit) || s.Size() != 0 || s.Revision() != 0 {
		t.Errorf("got %v with %d bytes at revision %d", out.Err, s.Size(), s.Revision())
	}
}

const goldenSnapshot = "0000001b7a96c42a46454c495853535400010000000000000001dfb4cd1911e6d0bd0900000018ef74878b010000000000000000000705016b017600000000000000070000000000000000"

func TestSnapshotFormat(t *testing.T) {
	b := encode(t, Snapshot{stateOf(put(TableCache, "k", "v"), put(TableCommits, "", "")), []byte{9}})
	if got := hex.EncodeToString(b); got != goldenSnapshot {
		t.Errorf("snapshot is %s", got)
	}
	for i := range b {
		flipped := bytes.Clone(b)
		flipped[i] ^= 1
		for _, bad := range [][]byte{flipped, b[:i]} {
			if _, err := DecodeSnapshot(bytes.NewReader(bad)); !errors.Is(err, ErrCorrupt) {
				t.Errorf("byte %d of %d: %v", i, len(bad), err)
			}
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(encode(f, Snapshot{State: stateOf(put(1, "k", "v"))}))
	f.Add(AppendChanges(nil, put(1, "k", "v"), Change{Key: "k", Deleted: true}))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, _ := DecodeSnapshot(bytes.NewReader(b))
		batch := s.State.Begin()
		_ = batch.LoadPage(b)
		again, err := DecodeSnapshot(bytes.NewReader(encode(t, Snapshot{State: batch.Finish()})))
		if err != nil || !maps.Equal(contents(again.State), contents(batch.Finish())) {
			t.Fatalf("accepted input does not survive a snapshot: %v", err)
		}
	})
}

type fixedStore struct {
	Store
	view View
}

func (s fixedStore) ReadState(context.Context) (View, error) { return s.view, nil }

func TestExportReadsOneSnapshotUntilItExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := string(make([]byte, PageBytes))
		var x Exports
		first, err := x.Read(t.Context(), fixedStore{view: View{State: stateOf(put(1, "a", large), put(1, "b", large), put(2, "", "")), Next: 5}}, "")
		testkit.Must(t, err)
		var page ExportPage
		for range 2 { // the store has changed, and a response was lost
			page, err = x.Read(t.Context(), fixedStore{}, first.Cursor)
			if err != nil || page.Next != 5 || !bytes.Equal(page.Entries, AppendChanges(nil, put(1, "b", large))) {
				t.Fatalf("%d bytes at offset %d, %v", len(page.Entries), page.Next, err)
			}
		}
		time.Sleep(2 * exportIdleTimeout)
		if _, err := x.Read(t.Context(), fixedStore{}, page.Cursor); !errors.Is(err, ErrCursor) {
			t.Errorf("idle cursor: %v", err)
		}
	})
}
