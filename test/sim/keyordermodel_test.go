package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit/keymodel"
)

// keyWrite is an acknowledged write.
type keyWrite struct {
	update

	number       int    // index in orderModel.writes
	shard, count uint32 // count is the number of shards that the writer assumed
	began        time.Time
	writer       writerKind
	via          string
}

func (w *keyWrite) String() string {
	return fmt.Sprintf("#%d (shard %d of %d, %v, at %s by %s through %s)", w.number, w.shard, w.count, w.update, w.began.UTC().Format("15:04:05.000"), w.writer, w.via)
}

// orderModel is the writes to all shards of a stream, in the order of their acknowledgements.
type orderModel struct {
	writes []*keyWrite
	lost   int               // the number of writes that restores and promotions have removed
	oldest [maxShards]uint64 // the offsets below were trimmed, or evicted from a stream without compaction
	purges bool              // whether the stream is compacted, with a short tombstone lifetime
}

// delivery is what a replay has requested and received.
type delivery struct {
	keymodel.Selection

	slow bool // whether it pauses for longer than the tombstone lifetime
	got  []*keyWrite
	gaps []string
}

func filterWrites(writes []*keyWrite, keep func(*keyWrite) bool) []*keyWrite {
	return slices.DeleteFunc(slices.Clone(writes), func(w *keyWrite) bool { return !keep(w) })
}

func writesOf(key string, writes []*keyWrite) []*keyWrite {
	return filterWrites(writes, func(w *keyWrite) bool { return w.key == key })
}

// newValue returns a value of at least size bytes, which no earlier write has.
func (m *orderModel) newValue(size int) string {
	return fmt.Sprintf("v%-*d", max(size-1, 0), len(m.writes)+m.lost)
}

func (m *orderModel) history(key string) string {
	lines := []string{fmt.Sprintf("\nthe oldest offsets are %v, and the writes of %s are:", m.oldest, key)}
	for _, w := range writesOf(key, m.writes) {
		lines = append(lines, w.String())
	}
	return strings.Join(lines, "\n\t")
}

// find returns the write that a delivered record stores.
func (m *orderModel) find(shard uint32, u update) (*keyWrite, error) {
	if i := slices.IndexFunc(m.writes, func(w *keyWrite) bool { return w.shard == shard && w.update == u }); i >= 0 {
		return m.writes[i], nil
	}
	return nil, fmt.Errorf("got %v in shard %d, want a write at its acknowledged position%s", u, shard, m.history(u.key))
}

func (m *orderModel) trimmed(w *keyWrite) bool { return w.offset < m.oldest[w.shard] }

// compactable reports whether w is a tombstone or is superseded in its own shard, and may therefore be missing.
func (m *orderModel) compactable(w *keyWrite) bool {
	return m.purges && (w.value == "" || slices.ContainsFunc(m.writes[w.number+1:], func(l *keyWrite) bool { return l.key == w.key && l.shard == w.shard }))
}

// check returns an error unless d is a complete and correct replay.
func (m *orderModel) check(d *delivery) error {
	if removed := d.slow && m.purges || slices.Max(m.oldest[:]) > 0; len(d.gaps) > 0 && !removed {
		return fmt.Errorf("got the gaps %q, want none, because nothing was removed", d.gaps)
	}
	if i := slices.IndexFunc(d.got, func(w *keyWrite) bool { return !d.Matches(w.key) }); i >= 0 {
		return fmt.Errorf("got %v, want only the selected keys", d.got[i])
	}
	requested := filterWrites(m.writes, func(w *keyWrite) bool { return d.Matches(w.key) && w.began.After(d.Since.Add(maxSkew)) })
	if d.Last > 0 {
		requested = requested[max(len(requested)-d.Last, 0):]
	}
	checked := map[string]bool{}
	for _, w := range slices.Concat(d.got, requested) {
		if checked[w.key] {
			continue
		}
		checked[w.key] = true
		got := writesOf(w.key, d.got)
		if want := m.violation(writesOf(w.key, m.writes), requested, got, len(d.gaps) > 0); want != "" {
			var numbers []int
			for _, g := range got {
				numbers = append(numbers, g.number)
			}
			return fmt.Errorf("key %s: got the writes %v and the gaps %q, want %s%s", w.key, numbers, d.gaps, want, m.history(w.key))
		}
	}
	return nil
}

// violation describes what the delivered writes of one key lack, or returns "". A gap excuses only removed records.
func (m *orderModel) violation(all, requested, got []*keyWrite, gap bool) (want string) {
	for i := 1; i < len(got); i++ {
		if got[i].number <= got[i-1].number {
			return "each write once and in order"
		}
	}
	for i, w := range all {
		switch {
		case slices.Contains(got, w), m.compactable(w), gap && m.trimmed(w):
		case len(got) > 0 && got[0].number < w.number:
			return fmt.Sprintf("the later write #%d too", w.number)
		case slices.Contains(requested, w) && !slices.ContainsFunc(all[i:], m.trimmed):
			return fmt.Sprintf("the requested write #%d too", w.number)
		}
	}
	if last := all[len(all)-1]; len(got) > 0 && !gap && got[len(got)-1].value != last.value {
		return fmt.Sprintf("the last write #%d last", last.number)
	}
	return ""
}

// checkSeals returns an error if a write follows an addition of shards that a later write precedes. It compares all
// keys, because a broker cannot know which key is written next.
func (m *orderModel) checkSeals(history wire.ShardHistory) error {
	for _, a := range history {
		var passed *keyWrite
		for _, w := range m.writes {
			if w.shard >= a.From || w.offset >= a.Tail(w.shard) {
				passed = w
			} else if passed != nil {
				return fmt.Errorf("addition %+v: got %v after its seal and %v before, want the order of the writes", a, passed, w)
			}
		}
	}
	return nil
}

// partition returns the model of one shard.
func (m *orderModel) partition(shard uint32) *tableModel {
	table := &tableModel{compacts: m.purges, purges: m.purges}
	for _, w := range m.writes {
		if w.shard == shard && !m.trimmed(w) {
			table.log = append(table.log, w.update)
		}
	}
	return table
}

func TestOrderModel(t *testing.T) {
	var writes []*keyWrite // alternate between two shards
	for i, value := range []string{"a", "b", "c", ""} {
		writes = append(writes, &keyWrite{update: update{uint64(i / 2), "k", value}, number: i, shard: uint32(i % 2), began: time.Unix(1, 0)})
	}
	plain, compacted := orderModel{writes: writes}, orderModel{writes: writes, purges: true}
	trimmed, gap := orderModel{writes: writes, oldest: [maxShards]uint64{0, 2}}, []string{"gap"}
	for _, c := range []struct {
		name  string
		model orderModel
		got   []int
		gaps  []string
		valid bool
	}{
		{"whole", plain, []int{0, 1, 2, 3}, nil, true},
		{"shard by shard", plain, []int{0, 2, 1, 3}, nil, false},
		{"duplicate", plain, []int{0, 1, 1, 2, 3}, nil, false},
		{"late start", plain, []int{2, 3}, nil, false},
		{"needless gap", plain, []int{0, 1, 2, 3}, gap, false},
		{"compacted", compacted, []int{2, 3}, nil, true},
		{"compacted across shards", compacted, []int{3}, nil, false},
		{"deleted key returns", compacted, []int{2}, nil, false},
		{"reported trim", trimmed, []int{0, 2}, gap, true},
		{"unreported trim", trimmed, []int{0, 2}, nil, false},
		{"gap hides a stored record", trimmed, []int{0}, gap, false},
	} {
		d := &delivery{gaps: c.gaps}
		for _, i := range c.got {
			d.got = append(d.got, writes[i])
		}
		if err := c.model.check(d); (err == nil) != c.valid {
			t.Errorf("check %q: got %v, want valid %t", c.name, err, c.valid)
		}
	}
}
