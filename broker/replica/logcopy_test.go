package replica

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/testkit"
)

func storedPage() *page {
	return &page{oldest: 1, next: 20, marks: seglog.CompactionMarks{Point: 9, Cleaned: 8, Purged: 7, Swept: 6}, records: []seglog.Record{
		seglog.CompactedRecord(1, 4, 100),
		{Kind: seglog.KindEvents, Base: 5, Count: 2, TimeMicros: 101, Compressed: true, Frame: []byte("opaque")},
	}}
}

func TestStoredPageFormat(t *testing.T) {
	t.Parallel()
	encoded := storedPage().append(nil)
	golden(t, "fetch-stored", encoded)
	got, _, err := readPage(bytes.NewReader(encoded), nil)
	if diff := cmp.Diff(*storedPage(), got, cmp.AllowUnexported(page{}), cmpopts.EquateEmpty()); diff != "" || err != nil {
		t.Errorf("readPage: %v (-want +got):\n%s", err, diff)
	}
}

// keyedShard is a replicated shard, with the key table that its log should yield.
type keyedShard struct {
	*fixture

	key      ShardKey
	want     map[string]string
	writes   int
	cutAfter atomic.Int64 // bytes after which a fetch connection breaks; 0 means never
	dials    atomic.Int64 // fetch connections that can still be opened
	noSpace  atomic.Bool  // whether a temporary copy does not fit
}

func newKeyedShard(t *testing.T) *keyedShard {
	s := &keyedShard{want: map[string]string{}}
	s.dials.Store(math.MaxInt64)
	s.fixture = newFixture(t, 3, func(c *Config) {
		dial := c.Dial
		c.FetchBytes = 1 << 10
		c.Fits = func(int64) bool { return !s.noSpace.Load() }
		c.Dial = func(ctx context.Context, node string) (net.Conn, error) {
			if s.dials.Add(-1) < 0 {
				return nil, net.ErrClosed
			}
			conn, err := dial(ctx, node)
			return countedConn{conn, new(atomic.Int64), s.cutAfter.Load()}, err
		}
	})
	s.key = s.openShard(s.lead(0), 0, Opening{})
	return s
}

// write publishes one batch. A key with the prefix "-" is deleted.
func (s *keyedShard) write(keys ...string) {
	s.t.Helper()
	var values []string
	var meta wire.MetadataBuilder
	for _, key := range keys {
		key, deleted := strings.CutPrefix(key, "-")
		s.writes++
		if s.want[key] = fmt.Sprintf("%300d", s.writes); deleted {
			delete(s.want, key)
		}
		values = append(values, s.want[key])
		meta.Add(&wire.Attributes{Keyed: true, Key: []byte(key), Null: deleted})
	}
	records, leader := region(values...), s.nodes[0]
	records.Meta = meta.Metadata()
	testkit.Must(s.t, leader.wait(leader.publishAsync(s.key, &stream.Publish{Records: records})).Err)
}

func (s *keyedShard) logOf(k *node) *seglog.Log {
	log, _ := k.g.find(s.key).log.log().(segments)
	return log.l
}

// purge removes all superseded records and tombstones, except in the last offset.
func (s *keyedShard) purge(nodes ...*node) {
	s.t.Helper()
	s.settle(nodes...)
	for _, k := range nodes {
		log := s.logOf(k)
		testkit.Must(s.t, log.SaveState())
		_, err := log.Compact(s.t.Context(), seglog.CompactOptions{Point: log.Next() - 1, Tombstones: log.Next() - 1, MapBytes: 64 << 10})
		testkit.Must(s.t, err)
	}
}

func (s *keyedShard) checkTable(k *node) {
	s.t.Helper()
	s.settle(k)
	s.waitUntil("the repair", func() bool { return k.g.Status().Repairing == 0 })
	s.checkLogTable(k, s.want)
}

func (s *keyedShard) checkLogTable(k *node, want map[string]string) {
	s.t.Helper()
	got := map[string]string{}
	for from := uint64(0); from < max(k.shard(s.key).Mark(), s.logOf(k).Next()); {
		records, err := k.g.Records(s.key, from, 1)
		testkit.Must(s.t, err)
		events, err := logpage.Events(&records[0])
		testkit.Must(s.t, err)
		attributes := events.Meta.Reader(0)
		for _, value := range events.All() {
			a := attributes.Next()
			if got[string(a.Key)] = string(value); a.Null {
				delete(got, string(a.Key))
			}
		}
		from = records[0].Next()
	}
	if diff := cmp.Diff(want, got, cmpopts.AcyclicTransformer("trim", strings.TrimSpace)); diff != "" {
		s.t.Fatalf("key table of %s (-want +got):\n%s", k.name, diff)
	}
}

// A replica is absent while tombstones are purged. Its installs are interrupted by broken connections, power failures
// and further purges, and alternate between sources that have compacted differently.
func TestAbsentReplicaRevivesNoKey(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s, random := newKeyedShard(t), rand.New(rand.NewPCG(testkit.Seed(t), 0))
		leader, absent := s.nodes[0], s.nodes[2]
		churn := func() {
			for range 1 + random.IntN(8) {
				s.write(fmt.Sprint(random.IntN(40)), fmt.Sprint(-random.IntN(40)), fmt.Sprint(random.IntN(40)))
			}
		}
		for range 12 {
			churn()
			s.settle()
			absent.pause(true)
			for attempt, installed := int64(1), false; !installed; attempt++ {
				churn()
				leader.snapshot()
				churn()
				if attempt == 1 || random.IntN(2) == 0 {
					s.purge(s.nodes[random.IntN(2)])
				}
				s.cutAfter.Store(attempt * 1500)
				if installed = absent.install(leader) == nil; !installed && random.IntN(2) == 0 {
					image := absent.fs.CrashImage(faultfs.Random, random.Uint64())
					absent.stop()
					absent.fs = image
					absent.open()
				}
			}
			s.cutAfter.Store(0)
			absent.pause(false)
			s.checkTable(absent)
		}
	})
}

// missPurge makes the last replica miss a tombstone, and returns that replica's table.
func (s *keyedShard) missPurge() map[string]string {
	for i := range 12 {
		s.write(fmt.Sprint(i))
	}
	s.settle()
	s.nodes[2].snapshot()
	s.nodes[2].pause(true)
	old := maps.Clone(s.want)
	s.write("-1", "2")
	s.purge(s.nodes[:2]...)
	s.nodes[0].snapshot()
	return old
}

func TestOutdatedLogSurvivesTheLossOfItsSources(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newKeyedShard(t)
		leader, absent, old := s.nodes[0], s.nodes[2], s.missPurge()
		s.cutAfter.Store(2000)
		s.dials.Store(1)
		if err := absent.install(leader); err == nil || absent.g.Status().Repairing != 0 {
			t.Fatalf("interrupted install: got %v and %d shards in repair, want an error and 0", err, absent.g.Status().Repairing)
		}
		s.checkLogTable(absent, old)
		if !leader.shard(s.key).Cleaning().IsBeingCopied() {
			t.Error("IsBeingCopied on the source: got false, want true")
		}
		s.dials.Store(math.MaxInt64)
		testkit.Must(t, absent.install(leader)) // although connections still break
		absent.pause(false)
		s.checkTable(absent)
	})
}

func TestReplacementWaitsForDiskSpace(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newKeyedShard(t)
		leader, absent, old := s.nodes[0], s.nodes[2], s.missPurge()
		s.noSpace.Store(true)
		if err := absent.install(leader); err == nil || !strings.Contains(err.Error(), "lacks space") {
			t.Fatalf("install: got %v, want an error about disk space", err)
		}
		s.checkLogTable(absent, old)
		s.noSpace.Store(false)
		testkit.Must(t, absent.install(leader))
		absent.pause(false)
		s.checkTable(absent)
	})
}

// The disk fails at each step of an install in turn. The replica then loses power and restarts without its peers.
func TestOutdatedLogIsReplacedAtomically(t *testing.T) {
	t.Parallel()
	for _, op := range []faultfs.Op{faultfs.OpWrite, faultfs.OpDatasync, faultfs.OpRename, faultfs.OpRemove, faultfs.OpSyncDir} {
		for skip, failed := 0, true; failed && !t.Failed(); skip++ {
			testkit.Simulate(t, func(t *testing.T) {
				s := newKeyedShard(t)
				absent, want := s.nodes[2], s.missPurge()
				end := s.logOf(absent).Next()
				absent.fs.Inject(faultfs.Fault{Op: op, Skip: skip, Times: -1})
				failed = absent.install(s.nodes[0]) != nil
				s.dials.Store(0)
				image := absent.fs.CrashImage(faultfs.Random, testkit.Seed(t))
				absent.fs.Heal()
				absent.stop()
				absent.fs = image
				absent.open()
				if got := s.logOf(absent).Next(); got < end {
					t.Fatalf("restart after %s %d failed: the log ends at %d, want at least %d", op, skip, got, end)
				} else if got > end {
					want = s.want
				}
				s.checkLogTable(absent, want)
			})
		}
	}
}

// The survivor of a forced recovery imports records that it had fetched. The others replay a value from the Raft log
// whose tombstone is not among those records.
func TestAdoptedRecordsReviveNoKey(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newKeyedShard(t)
		survivor := s.nodes[0]
		s.write("deleted")
		delete(s.want, "deleted")
		log, ahead := s.logOf(survivor), []seglog.Record{seglog.CompactedRecord(0, 2, 1)}
		testkit.Must(t, log.Reset(0))
		_, err := log.AcceptCopy(seglog.CompactionMarks{Point: 2, Cleaned: 2, Purged: 2}, 2)
		testkit.Must(t, err)
		testkit.Must(t, log.Append(ahead))
		_, err = survivor.g.Import(t.Context(), s.key, stream.Import{Records: ahead})
		testkit.Must(t, err)
		s.mu.Lock()
		entry := s.entries[len(s.entries)-1].data
		s.mu.Unlock()
		golden(t, "entry-adopt", entry)
		s.write("later")
		for _, k := range s.nodes {
			s.checkTable(k)
		}
	})
}

func TestInstallKeepsSparseRecords(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newKeyedShard(t)
		leader, absent := s.nodes[0], s.nodes[2]
		absent.pause(true)
		s.write(strings.Split("axbxcxdxexfxgxhxi", "")...)
		s.purge(leader)
		leader.snapshot()
		testkit.Must(t, absent.install(leader))
		want, _, err := s.logOf(leader).RawRecords(0, 1<<20, nil)
		testkit.Must(t, err)
		got, _, err := s.logOf(absent).RawRecords(0, 1<<20, nil)
		if diff := cmp.Diff(want, got); diff != "" || err != nil || want[0].Kind != seglog.KindSparse {
			t.Errorf("copy of a record of kind %d: %v (-want +got):\n%.2000s", want[0].Kind, err, diff)
		}
		absent.pause(false)
		s.checkTable(absent)
	})
}

func TestStagedCopyFormat(t *testing.T) {
	t.Parallel()
	c, source := &stagedCopy{fs: faultfs.New(1), path: "/" + seglog.StagedCopyName}, storedPage()
	testkit.Must(t, c.create(1))
	defer c.discard()
	testkit.Must(t, c.append(source.records[:1], source.marks))
	testkit.Must(t, c.append(source.records[1:], source.marks))
	testkit.Must(t, c.commit())
	file, err := vfs.ReadFile(c.fs, "/staged.tmp")
	testkit.Must(t, err)
	golden(t, "staged-copy", file)
}
