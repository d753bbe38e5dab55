package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// update is a record of a key table. An empty key stands for no key, and an empty value for a tombstone.
type update struct {
	offset     uint64
	key, value string
}

func (u update) String() string { return fmt.Sprintf("%d:%s=%.12q", u.offset, u.key, u.value) }

func byOffset(a, b update) int { return cmp.Compare(a.offset, b.offset) }

// replay is what one reader has received from the offsets [from, end).
type replay struct {
	reader    string
	from, end uint64
	updates   []update
	// atOnce means that the reader read to the shard's end well within the tombstone lifetime, so its table is right.
	atOnce bool
	prefix string  // of the keys that the reader selected
	point  *uint64 // the highest compaction point that the reader can have met, or nil if it is unknown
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

// removable reports whether compaction up to point may remove record i.
func (m *tableModel) removable(i int, point uint64) bool {
	u, later := m.log[i], m.log[i+1:]
	if !m.compacts || u.key == "" || u.offset >= point {
		return false
	}
	return m.purges && u.value == "" && u.offset+1 < point || slices.ContainsFunc(later, func(l update) bool { return l.key == u.key && l.offset < point })
}

// maxPoint returns the offset after the newest record, which the compaction point never passes.
func (m *tableModel) maxPoint() uint64 { return m.log[len(m.log)-1].offset + 1 }

// retainsAll reports whether compaction must keep all of the count records from offset on.
func (m *tableModel) retainsAll(offset uint64, count int) bool {
	first, _ := slices.BinarySearchFunc(m.log, update{offset: offset}, byOffset)
	for i := range count {
		if m.removable(first+i, m.maxPoint()) {
			return false
		}
	}
	return true
}

// check returns an error unless r is the log without some removable records.
func (m *tableModel) check(r *replay) error {
	var want []update
	rest, point := r.updates, m.maxPoint()
	if r.point != nil {
		point = min(point, *r.point)
	}
	for i, u := range m.log {
		switch {
		case u.offset < r.from || u.offset >= r.end || !strings.HasPrefix(u.key, r.prefix):
			continue
		case len(rest) > 0 && rest[0] == u:
			rest = rest[1:]
		case !m.removable(i, point):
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

// survivors returns the most records that a settled log has.
func (m *tableModel) survivors() (n int) {
	for i := range m.log {
		if !m.removable(i, m.maxPoint()) {
			n++
		}
	}
	return n
}

func TestTableModel(t *testing.T) {
	m := &tableModel{compacts: true, purges: true, log: []update{{0, "a", "1"}, {1, "", "x"}, {2, "a", ""}, {3, "b", "1"}, {4, "b", "2"}}}
	for _, c := range []struct {
		name    string
		offsets []int
		point   uint64
		valid   bool
	}{
		{"whole", []int{0, 1, 2, 3, 4}, 0, true},
		{"compacted", []int{1, 3, 4}, 4, true},
		{"deleted key returns", []int{0, 1, 3, 4}, 4, false},
		{"record without a key is lost", []int{3, 4}, 4, false},
		{"newest value is lost", []int{1, 3}, 4, false},
		{"duplicate", []int{1, 3, 4, 4}, 4, false},
		{"record at the point supersedes", []int{1, 2, 3, 4}, 2, false},
		{"newest record supersedes", []int{1, 4}, 5, true},
		{"last tombstone below the point is lost", []int{1, 3, 4}, 3, false},
	} {
		r := &replay{reader: c.name, end: 5, atOnce: true, point: &c.point}
		for _, i := range c.offsets {
			r.updates = append(r.updates, m.log[i])
		}
		if err := m.check(r); (err == nil) != c.valid {
			t.Errorf("check %q: got %v, want valid %t", c.name, err, c.valid)
		}
	}
}
