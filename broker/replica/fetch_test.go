package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// countedConn counts the bytes read, and fails after a limit.
type countedConn struct {
	net.Conn
	read  *atomic.Int64
	limit int64 // 0 means unlimited
}

func (c countedConn) Read(b []byte) (int, error) {
	if c.limit > 0 && c.read.Load() > c.limit {
		_ = c.Close()
		return 0, errors.New("the line is cut")
	}
	n, err := c.Conn.Read(b)
	c.read.Add(int64(n))
	return n, err
}

// A follower catches up in pages, resumes after a broken connection or a restart, and receives no record
// twice.
func TestCatchUpIsResumed(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		var read atomic.Int64
		var cut atomic.Bool
		b := newFixture(t, 2, func(c *Config) {
			dial := c.Dial
			c.Dial = func(ctx context.Context, node string) (net.Conn, error) {
				conn, err := dial(ctx, node)
				counted := countedConn{Conn: conn, read: &read}
				if cut.Load() {
					counted.limit = read.Load() + 300<<10
				}
				return counted, err
			}
		})
		a, f := b.lead(0), b.nodes[1]
		key := b.openShard(a, 0, Opening{})
		other := b.openShard(a, 1, Opening{First: 9})
		a.mustPublish(key, "early")
		b.settle()
		f.pause(true)
		const records, size = 20, 90 << 10
		for i := range records {
			a.mustPublish(key, fmt.Sprint(i)+strings.Repeat("x", size))
		}
		a.mustPublish(other, "y")
		b.lead(0)
		a.mustPublish(other, "z")
		third := b.openShard(a, 2, Opening{})
		a.mustPublish(third, "new")
		a.snapshot()
		cut.Store(true)
		tries := 0
		for err := f.install(a); err != nil; err = f.install(a) {
			if tries++; tries > 20 {
				t.Fatal(err)
			}
			if tries%2 == 1 { // restart with logs that are ahead of the manifest
				f.stop()
				f.open()
			}
		}
		if tries == 0 {
			t.Error("the line was never cut")
		}
		if sent := read.Load(); sent > (records+int64(tries)*5)*size {
			t.Errorf("%d bytes were sent for %d, in %d attempts", sent, records*size, tries+1)
		}
		f.pause(false)
		a.mustPublish(key, "later")
		b.checkReplicasEqual(key, other, third)
	})
}

// A follower that is behind the leader's retention starts at the leader's oldest record.
func TestCatchUpBehindRetention(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		a, f := b.lead(0), b.nodes[2]
		key := b.openShard(a, 0, Opening{Spec: spec(testSpec{MaxBytes: 40 << 10})})
		a.mustPublish(key, "first")
		b.settle()
		f.pause(true)
		big := strings.Repeat("x", 3000)
		for range 100 {
			a.mustPublish(key, big)
		}
		a.g.proposeTrims()
		b.settle(a, b.nodes[1])
		oldest := a.shard(key).Oldest()
		if oldest == 0 || oldest != b.nodes[1].shard(key).Oldest() {
			t.Fatalf("the oldest is %d and %d", oldest, b.nodes[1].shard(key).Oldest())
		}
		a.awaitLogBytes(t, key, 80<<10)
		var cursor *stream.CursorError
		if _, err := a.shard(key).Subscribe(stream.SubscribeOptions{ID: 1, Start: wire.Start{Kind: wire.StartOffset}}); !errors.As(err, &cursor) || cursor.Available != oldest {
			t.Errorf("subscribe to what is gone: %v", err)
		}
		// The follower has not trimmed anything, because it has not stored the trim entry.
		if f.shard(key).Oldest() != 0 || f.shard(key).Mark() != 1 {
			t.Errorf("the follower that is away has %d to %d", f.shard(key).Oldest(), f.shard(key).Mark())
		}
		a.snapshot()
		if err := f.install(a); err != nil {
			t.Fatal(err)
		}
		if got := f.shard(key).Oldest(); got != oldest {
			t.Errorf("the follower's oldest is %d, want %d", got, oldest)
		}
		f.pause(false)
		c := b.lead(2)
		c.mustPublish(key, "last")
		b.checkReplicasEqual(key)
	})
}

// A replica that lost the end of its logs in a power failure reapplies the missing records and skips the
// others.
func TestPowerCuts(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		for _, policy := range []faultfs.Policy{faultfs.Drop, faultfs.Random, faultfs.Keep} {
			b := newFixture(t, 2, nil)
			a, f := b.lead(0), b.nodes[1]
			keys := []ShardKey{b.openShard(a, 0, Opening{}), b.openShard(a, 1, Opening{First: 3})}
			for round := range 4 {
				for i := range 30 {
					a.mustPublish(keys[i%2], fmt.Sprint(round, ".", i), strings.Repeat("x", i*40))
					if i == 10 && round > 0 {
						b.settle()
						f.snapshot()
					}
				}
				b.settle()
				image := f.fs.CrashImage(policy, uint64(round))
				f.stop()
				f.fs = image
				f.open()
				b.checkReplicasEqual(keys...)
				b.lead(0)
			}
		}
	})
}

// A replica that lost its logs fetches them from others before it leads.
func TestLostLogsAreFetched(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		a, f := b.lead(0), b.nodes[1]
		key := b.openShard(a, 0, Opening{First: 4})
		for i := range 50 {
			a.mustPublish(key, fmt.Sprint(i), strings.Repeat("x", 1000))
		}
		b.settle()
		f.snapshot()
		f.stop()
		f.fs = faultfs.New(9)
		f.open()
		b.waitUntil("the shard is whole", func() bool { return f.g.Status().Repairing == 0 && f.g.find(key).log.Next() >= 104 })
		b.checkReplicasEqual(key)
		c := b.lead(1)
		if at := c.mustPublish(key, "new"); at != 105 {
			t.Errorf("the next record is at %d, want 105", at)
		}
		b.checkReplicasEqual(key)
	})
}

// Corruption found by a reader makes the broker transfer its leadership and fetch the shard again, without a
// restart.
func TestCorruptionIsRepaired(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		a := b.lead(0)
		key := b.openShard(a, 0, Opening{})
		for i := range 60 {
			a.mustPublish(key, fmt.Sprint(i), strings.Repeat("x", 1000))
		}
		b.settle()
		corruptSegment(t, a, key, 0, 8000)
		s := a.shard(key)
		s.Unlead(stream.EndDeposed, nil) // the tail ring would hide the corruption
		s.Lead()
		sub, err := s.Subscribe(stream.SubscribeOptions{ID: 1, Start: wire.Start{Kind: wire.StartEarliest}, Offsets: true})
		if err != nil {
			t.Fatal(err)
		}
		defer sub.Close()
		got := readAll(t, sub)
		if len(got) >= 120 || sub.End().Reason != stream.EndCorrupt {
			t.Fatalf("a reader got %d records and %+v", len(got), sub.End())
		}
		b.waitUntil("another leads", func() bool { return !a.g.Serving() && (b.nodes[1].g.Serving() || b.nodes[2].g.Serving()) })
		b.waitUntil("the shard is whole", func() bool { return a.g.Status().Repairing == 0 })
		b.checkReplicasEqual(key)
		if got := a.events(key, 0); len(got) != 120 {
			t.Errorf("%d records are there again, want 120", len(got))
		}
		b.lead(0)
		again, err := a.shard(key).Subscribe(stream.SubscribeOptions{ID: 2, Start: wire.Start{Kind: wire.StartOffset, Offset: sub.End().Next}, Offsets: true})
		if err != nil {
			t.Fatal(err)
		}
		defer again.Close()
		if rest := readAll(t, again); len(got)+len(rest) != 120 {
			t.Errorf("the rest is %d records behind %d", len(rest), len(got))
		}
	})
}

// corruptSegment corrupts a shard's segment. A negative which counts from the last segment.
func corruptSegment(t *testing.T, k *node, key ShardKey, which int, pos int64) {
	t.Helper()
	entries, err := k.fs.ReadDir(shardPath(key))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".log") {
			names = append(names, e.Name())
		}
	}
	if which < 0 {
		which += len(names)
	}
	f, err := k.fs.OpenFile(filepath.Join(shardPath(key), names[which]), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte("spoilt spoilt spoilt"), pos); err != nil {
		t.Fatal(err)
	}
	testkit.Must(t, f.Datasync())
}

// A corrupt log is retained while no other broker can supply its records.
func TestCorruptLogIsRetainedWithoutPeers(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 1, nil)
		a := b.lead(0)
		key := b.openShard(a, 0, Opening{})
		for i := range 60 {
			a.mustPublish(key, fmt.Sprint(i), strings.Repeat("x", 1000))
		}
		corruptSegment(t, a, key, 0, 8000)
		a.g.find(key).onCorruption(errors.New("a reader says so"))
		b.waitUntil("it is seen", func() bool { return a.g.Status().Repairing == 1 })
		if at := a.mustPublish(key, "goes on"); at != 120 {
			t.Errorf("the next record is at %d", at)
		}
		records, _, err := a.g.find(key).log.Records(0, 100, nil)
		if err != nil || len(records) == 0 {
			t.Errorf("what was there is gone: %v", err)
		}
	})
}

// Corruption found at start-up is repaired before the broker can lead.
func TestCorruptionAtStart(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		var broken atomic.Int64
		b := newFixture(t, 3, func(c *Config) { c.Metrics.Broken = func() { broken.Add(1) } })
		a, f := b.lead(0), b.nodes[1]
		key := b.openShard(a, 0, Opening{})
		for i := range 17 {
			a.mustPublish(key, fmt.Sprint(i), strings.Repeat("x", 1000))
		}
		b.settle()
		f.snapshot()
		a.mustPublish(key, "what was there was on disk", "")
		b.settle()
		f.stop()
		corruptSegment(t, f, key, -1, 700)
		f.open()
		b.waitUntil("the shard is whole", func() bool { return f.g.Status().Repairing == 0 })
		b.checkReplicasEqual(key)
		if broken.Load() != 1 {
			t.Errorf("%d shards were found broken", broken.Load())
		}
		c := b.lead(1)
		c.mustPublish(key, "new")
		b.checkReplicasEqual(key)
	})
}

// A follower with a corrupt log still catches up. Records that the leader cannot read come from a third
// broker.
func TestCatchUpWithCorruptLogs(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		a, f := b.lead(0), b.nodes[1]
		key, gone := b.openShard(a, 0, Opening{}), b.openShard(a, 1, Opening{})
		for i := range 17 {
			a.mustPublish(key, fmt.Sprint(i), strings.Repeat("x", 1000))
			a.mustPublish(gone, "x")
		}
		b.settle()
		f.snapshot()
		a.mustPublish(key, "what was there was on disk", "")
		b.settle()
		f.stop()
		corruptSegment(t, f, key, -1, 700)
		for i := range 40 {
			a.mustPublish(key, fmt.Sprint(i), strings.Repeat("y", 1000))
		}
		b.settle(a, b.nodes[2])
		a.snapshot()
		b.nodes[2].pause(true) // prevent a leadership transfer
		corruptSegment(t, a, key, 0, 8000)
		if err := a.g.Drop(t.Context(), gone); err != nil { // after the snapshot
			t.Fatal(err)
		}
		// The follower's own repair may run first, with the same result.
		f.open()
		f.pause(true)
		if err := f.install(a); err != nil {
			t.Fatal(err)
		}
		f.pause(false)
		b.settle(f)
		if got := f.events(key, 0); len(got) != 17*2+2+40*2 {
			t.Errorf("%d records are there", len(got))
		}
		if _, ok := f.g.Shard(gone); ok {
			t.Error("a dropped shard is there")
		}
		b.nodes[2].pause(false)
	})
}

// A restarted broker that has not opened a shard yet must not be mistaken for one that dropped it, or the
// follower would reset the shard without its records. A real drop is recognized.
func TestCatchUpFromRestartingBroker(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		a, f := b.lead(0), b.nodes[2]
		f.pause(true)
		key, dropped := b.openShard(a, 0, Opening{}), b.openShard(a, 1, Opening{})
		a.mustPublish(key, "one", "two")
		a.mustPublish(dropped, "gone")
		a.snapshot()
		if err := a.g.Drop(t.Context(), dropped); err != nil {
			t.Fatal(err)
		}
		b.settle(a, b.nodes[1])

		begun, err := New(a.cfg)
		if err != nil {
			t.Fatal(err)
		}
		was := a.fetches
		b.mu.Lock()
		a.fetches = NewFetches()
		a.fetches.Add(begun)
		b.mu.Unlock()
		if err := f.install(a); err != nil {
			t.Logf("not from that one alone: %v", err)
		}
		b.mu.Lock()
		a.fetches = was
		b.mu.Unlock()
		if err := f.install(a); err != nil {
			t.Fatal(err)
		}
		f.pause(false)
		c := b.lead(2)
		c.mustPublish(key, "three")
		b.checkReplicasEqual(key)
		if got := c.events(key, 0); len(got) != 4 || got[0] != "0 one" {
			t.Errorf("the new leader has %q", got)
		}
		if _, ok := c.g.Shard(dropped); ok {
			t.Error("the dropped shard is back")
		}
	})
}

// A snapshot install marks the shard as intact, so it must also fetch the records that a reader found corrupt.
func TestCatchUpRepairsCorruptionFoundByReaders(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		var alone atomic.Bool
		b := newFixture(t, 2, func(c *Config) {
			dial := c.Dial
			c.Dial = func(ctx context.Context, node string) (net.Conn, error) {
				if alone.Load() {
					return nil, errors.New("nobody is there yet")
				}
				return dial(ctx, node)
			}
		})
		a, f := b.lead(0), b.nodes[1]
		key := b.openShard(a, 0, Opening{})
		for i := range 40 {
			a.mustPublish(key, fmt.Sprint(i), strings.Repeat("x", 1000))
		}
		b.settle()
		alone.Store(true)
		corruptSegment(t, f, key, 0, 8000)
		s := f.g.find(key)
		_, _, err := s.log.Records(0, 1<<20, nil)
		for from := uint64(0); err == nil && from < 80; from++ {
			_, _, err = s.log.Records(from, 1, nil)
		}
		if err == nil {
			t.Fatal("the damage does not show")
		}
		s.onCorruption(err)
		f.pause(true)
		a.mustPublish(key, "more")
		a.snapshot()
		alone.Store(false)
		if err := f.install(a); err != nil {
			t.Fatal(err)
		}
		if got := f.events(key, 0); len(got) != 81 {
			t.Errorf("%d records are there", len(got))
		}
		f.pause(false)
		b.checkReplicasEqual(key)
	})
}
