package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit/keymodel"
)

// tableState is the contents of a synced table at one moment.
type tableState struct {
	values map[string]string
	acked  int // the number of acknowledged writes; the table may also have the next
	at     time.Time
}

// tableFloor has the number of the oldest write that a table may still show for each key.
type tableFloor map[string]int

// floorAt returns the floor of a table that must reflect the first count writes.
func (m *orderModel) floorAt(count int) tableFloor {
	floor := tableFloor{}
	for _, w := range m.writes[:count] {
		floor[w.key] = w.number
	}
	return floor
}

// checkSettled returns an error unless a table has the last write of each selected key, and no other key.
func (m *orderModel) checkSettled(s keymodel.Selection, values map[string]string) error {
	return m.advance(s, m.floorAt(len(m.writes)), tableState{values: values, acked: len(m.writes)})
}

// advance raises a table's floor to a state. It returns an error if the state is below the floor.
func (m *orderModel) advance(s keymodel.Selection, floor tableFloor, state tableState) error {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(floor)), maps.Keys(state.values))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		value, present := state.values[key]
		if present && (value == "" || !s.Matches(key)) {
			return fmt.Errorf("key %s: got %.12q, want only selected keys that have a value", key, value)
		}
		if !s.Matches(key) {
			continue
		}
		number, ok := m.explain(writesOf(key, m.writes[:min(state.acked+1, len(m.writes))]), floor[key], value)
		if !ok {
			return fmt.Errorf("key %s: got %.12q, want write #%d or a later one%s", key, strings.TrimSpace(value), floor[key], m.history(key))
		}
		floor[key] = number
	}
	return nil
}

// explain returns the new floor of a key that has the value, or is absent if the value is empty.
//
// Retention deletes a key like a tombstone does. It also uncovers the key's last record in another shard, which no reader
// can tell from a current one.
func (m *orderModel) explain(all []*keyWrite, floor int, value string) (_ int, ok bool) {
	matched := slices.IndexFunc(all, func(w *keyWrite) bool { return w.value == value && w.number >= floor })
	removed := slices.IndexFunc(all, func(w *keyWrite) bool { return m.trimmed(w) && w.number >= floor })
	switch {
	case value == "" && removed >= 0:
		return floor, true
	case matched >= 0:
		return all[matched].number, true
	}
	older := slices.IndexFunc(all, func(w *keyWrite) bool { return w.value == value })
	return floor, older >= 0 && older < removed && !slices.ContainsFunc(all[older+1:removed+1], func(w *keyWrite) bool {
		return w.shard == all[older].shard || !m.trimmed(w) && !m.compactable(w)
	})
}

func TestOrderModelOfTables(t *testing.T) {
	var writes []*keyWrite // alternate between two shards
	for i, value := range []string{"a", "", "c", "d"} {
		writes = append(writes, &keyWrite{update: update{uint64(i / 2), "k", value}, number: i, shard: uint32(i % 2)})
	}
	for _, c := range []struct {
		name    string
		opened  int    // the number of writes before the table was opened
		trimmed uint64 // the oldest offset of shard 1
		values  []string
		valid   bool
	}{
		{"every write", 0, 0, []string{"", "a", "", "c", "d"}, true},
		{"omitted writes", 1, 0, []string{"a", "d"}, true},
		{"synced too early", 1, 0, []string{"", "a"}, false},
		{"synced with an older value", 4, 0, []string{"c"}, false},
		{"value goes back", 0, 0, []string{"d", "c"}, false},
		{"deleted key returns", 0, 0, []string{"a", "", "a"}, false},
		{"key disappears", 0, 0, []string{"c", ""}, false},
		{"unknown value", 0, 0, []string{"x"}, false},
		{"retention removes the key", 4, 2, []string{"d", ""}, true},
		{"retention uncovers another shard", 4, 2, []string{"c"}, true},
		{"retention excuses no superseded value", 4, 2, []string{"a"}, false},
	} {
		m := orderModel{writes: writes, oldest: [maxShards]uint64{0, c.trimmed}}
		floor := m.floorAt(c.opened)
		var err error
		for i := 0; i < len(c.values) && err == nil; i++ {
			state := tableState{values: map[string]string{}, acked: len(writes)}
			if c.values[i] != "" {
				state.values["k"] = c.values[i]
			}
			err = m.advance(keymodel.Selection{}, floor, state)
		}
		if (err == nil) != c.valid {
			t.Errorf("check %q: got %v, want valid %t", c.name, err, c.valid)
		}
	}
}
