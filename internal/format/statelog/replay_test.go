package statelog

import (
	"encoding/hex"
	"slices"
	"testing"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

func encoded(key string, size int) []byte {
	return (&entry{revision: 3, changes: []shardstate.Change{{Table: 1, Key: key, Entry: shardstate.Entry{Value: make([]byte, size), Version: 5}}}}).append(nil)
}

func TestEntryFormat(t *testing.T) {
	const want = "0000000000000003" + "000000000000000d" + "01016b0100" + "0000000000000005"
	if got := hex.EncodeToString(encoded("k", 1)); got != want {
		t.Errorf("entry is %s", got)
	}
}

func TestReplayDropsIncompleteAndCancelledEntries(t *testing.T) {
	r := replay{batch: new(shardstate.State).Begin(), redo: func([]seglog.Record) error { return nil }}
	write := func(b []byte, lost int) {
		records := splitFragments(b, r.next)
		for _, record := range records[:len(records)-lost] {
			testkit.Must(t, r.add(record))
		}
	}
	write(encoded("large", 2*fragmentBytes), 0)
	write(encoded("torn", fragmentBytes), 1)
	write(encoded("cancelled", 1), 0)
	write(new(entry).append(nil), 0)
	write(encoded("small", 1), 0)
	write(encoded("torn", fragmentBytes), 1)
	testkit.Must(t, r.flush())
	var keys []string
	for key := range r.batch.Finish().From(1, "") {
		keys = append(keys, key)
	}
	if !slices.Equal(keys, []string{"large", "small"}) {
		t.Errorf("keys: %v", keys)
	}
}

func FuzzParseEntry(f *testing.F) {
	f.Add(encoded("k", 1))
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := parseEntry(b)
		if err != nil {
			return
		}
		again, err := parseEntry(e.append(nil))
		if err != nil || !slices.Equal(again.append(nil), e.append(nil)) {
			t.Fatalf("the entry does not survive encoding: %v", err)
		}
	})
}
