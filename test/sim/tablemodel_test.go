package sim

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

// update is a record of a key table. An empty key stands for no key, and an empty value for a tombstone.
type update struct {
	offset     uint64
	key, value string
}

func (u update) String() string { return fmt.Sprintf("%d:%s=%.12q", u.offset, u.key, u.value) }

// replay is what one reader has received from the offsets [from, end).
type replay struct {
	reader    string
	from, end uint64
	updates   []update
	// atOnce means that the reader read to the shard's end well within the tombstone lifetime, so its table is right.
	atOnce bool
}

// tableModel is a log from which nothing was removed.
type tableModel struct {
	log              []update // by offset
	compacts, purges bool     // whether superseded records and tombstones may be removed
}

func tableOf(updates []update) map[string]update {
	table := map[string]update{}
	for _, u := range updates {
		table[u.key] = u
	}
	maps.DeleteFunc(table, func(key string, u update) bool { return key == "" || u.value == "" })
	return table
}

// removable reports whether compaction may remove record i.
func (m *tableModel) removable(i int) bool {
	u, later := m.log[i], m.log[i+1:]
	if !m.compacts || u.key == "" || len(later) == 0 {
		return false
	}
	return m.purges && u.value == "" || slices.ContainsFunc(later, func(l update) bool { return l.key == u.key })
}

// check returns an error unless r is the log without some removable records.
func (m *tableModel) check(r *replay) error {
	var want []update
	rest := r.updates
	for i, u := range m.log {
		switch {
		case u.offset < r.from || u.offset >= r.end:
			continue
		case len(rest) > 0 && rest[0] == u:
			rest = rest[1:]
		case !m.removable(i):
			return fmt.Errorf("%s: got %v, want %v", r.reader, rest[:min(len(rest), 1)], u)
		}
		want = append(want, u)
	}
	if len(rest) > 0 {
		return fmt.Errorf("%s: got %v, want no such record", r.reader, rest[0])
	}
	if got, want := tableOf(r.updates), tableOf(want); r.atOnce && !maps.Equal(got, want) {
		return fmt.Errorf("table of %s at offset %d: got %v, want %v", r.reader, r.end, got, want)
	}
	return nil
}

// survivors returns the most records that a settled log has. The newest record supersedes none.
func (m *tableModel) survivors() (n int) {
	older := *m
	older.log = m.log[:len(m.log)-1]
	for i := range older.log {
		if !older.removable(i) {
			n++
		}
	}
	return n + 1
}

func TestTableModel(t *testing.T) {
	m := &tableModel{compacts: true, purges: true, log: []update{{0, "a", "1"}, {1, "", "x"}, {2, "a", ""}, {3, "b", "1"}, {4, "b", "2"}}}
	for _, c := range []struct {
		name    string
		offsets []int
		valid   bool
	}{
		{"whole", []int{0, 1, 2, 3, 4}, true},
		{"compacted", []int{1, 4}, true},
		{"deleted key returns", []int{0, 1, 4}, false},
		{"record without a key is lost", []int{4}, false},
		{"newest value is lost", []int{1, 3}, false},
		{"duplicate", []int{1, 4, 4}, false},
	} {
		r := &replay{reader: c.name, end: 5, atOnce: true}
		for _, i := range c.offsets {
			r.updates = append(r.updates, m.log[i])
		}
		if err := m.check(r); (err == nil) != c.valid {
			t.Errorf("check %q: got %v, want valid %t", c.name, err, c.valid)
		}
	}
}
