package httpapi

import (
	"bytes"
	"fmt"
	"regexp"
	"testing"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/shardplan"
	"felix.dev/felix/internal/testkit"
)

func newTestFilter(budget *memory.Budget) *newestFilter {
	n := &newestFilter{memory: budget}
	n.layout.Store(&shardplan.Layout{Shards: 2, Epoch: 1})
	return n
}

// The writes of a feeder can end anywhere, even inside a rank line.
func FuzzRankReaderDropsOnlyOlderEvents(f *testing.F) {
	f.Add([]byte("key"), uint8(0))
	f.Add([]byte("\n\n:"), uint8(6))
	f.Add([]byte{}, uint8(255))
	f.Fuzz(func(t *testing.T, key []byte, step uint8) {
		filter := newTestFilter(memory.New(1<<30, nil))
		_, err := filter.admit(0, 0, &wire.Attributes{Keyed: true, Key: key, TimeMicros: 2e9})
		testkit.Must(t, err)
		const older, keyless, newer = "data: older\ndata: :\nid: 1\n\n", "data: :keyless\nid: 2\n\n", "data: newer\nid: 3\n\n"
		in := append(appendRankLine(nil, 0, &wire.Attributes{Key: key, TimeMicros: 1e9}), older+keyless...)
		in = append(appendRankLine(in, 2, &wire.Attributes{Key: key, TimeMicros: 3e9}), newer...)
		r, got := filter.reader(1), ""
		for size := int(step) + 1; len(in) > 0; in = in[min(size, len(in)):] {
			for part := range bytes.Lines(in[:min(size, len(in))]) {
				omit, err := r.read(part)
				if testkit.Must(t, err); !omit {
					got += string(part)
				}
			}
		}
		if got != keyless+newer {
			t.Errorf("filtering the key %q: got %q, want %q", key, got, keyless+newer)
		}
		_, _, _ = parseRankLine(key) // must not panic
	})
}

func TestNewestFilterFailsBeyondItsShareOfMemory(t *testing.T) {
	const limit = 64 << 10
	budget := memory.New(limit*newestShare, nil)
	filter, keys := newTestFilter(budget), 0
	var err error
	for ; err == nil && keys < limit; keys++ {
		_, err = filter.admit(0, uint64(keys), &wire.Attributes{Keyed: true, Key: fmt.Append(nil, keys)})
	}
	if used := budget.Used(memory.Subscriptions); err == nil || classify(err).Reason != reasonTooManyKeys || used != limit {
		t.Errorf("after %d keys: got %v with %d bytes charged, want %s with %d", keys, err, used, reasonTooManyKeys, limit)
	}
	if filter.release(); budget.Used(memory.Subscriptions) != 0 {
		t.Errorf("after release: got %d bytes charged, want 0", budget.Used(memory.Subscriptions))
	}
}

func TestResponseWithTooManyKeysEnds(t *testing.T) {
	for synced, want := range map[bool]string{false: `(?s)retry: 60\d{3}\nevent: end\n.*"too_many_keys"`, true: `\n\nevent: end\n.*"reset"`} {
		w, out := testWriter(t, 2)
		w.memory = memory.New(newestStepBytes*newestShare, nil)
		s := shardWriter{out: w, ranks: newTestFilter(w.memory).reader(0)}
		s.ranks.filter.synced = synced
		var err error
		for key := 0; err == nil && key < newestStepBytes; key++ {
			_, err = s.Write(append(appendRankLine(nil, 7, &wire.Attributes{Key: fmt.Append(nil, key)}), "data: x\nid: 8\n\n"...))
		}
		testkit.Must(t, s.Close())
		if got := out.String(); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("synced=%t: got a response that ends with %q, want %s", synced, got[max(len(got)-400, 0):], want)
		}
	}
}
