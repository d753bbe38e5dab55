package replica

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/iolock"
	"felix.dev/felix/internal/format/statelog"
)

const waitTimeout = 2 * time.Minute

// fixture is a few brokers with one replica each. The test owns their shared log, and every proposal is
// committed immediately.
type fixture struct {
	t           *testing.T
	nodes       []*node
	clockOffset atomic.Int64 // offset added to the clock

	mu          sync.Mutex
	cond        *sync.Cond
	entries     []logEntry
	term        uint64
	leader      int // -1 if there is no leader
	closed      bool
	conns       sync.WaitGroup
	fetchCounts map[string]int // number of fetches, by serving node
}

type logEntry struct {
	term uint64
	data []byte
	by   *node
	done *fakeProposal
}

type fakeProposal struct {
	done   chan struct{}
	result any
	err    error
}

func (p *fakeProposal) Done() <-chan struct{} { return p.done }
func (p *fakeProposal) Result() (any, error)  { return p.result, p.err }

// node is one broker. Its disk persists across restarts of its group.
type node struct {
	b       *fixture
	name    string
	fs      *faultfs.FS
	fetches *Fetches
	cfg     Config

	g        *Group
	applying iolock.Mutex // held for one call of the machine
	applied  int          // guarded by fixture.mu, as are the next three fields
	paused   bool
	stopped  bool
	loop     sync.WaitGroup

	manifest   []byte // newest snapshot, and how many entries it covers
	manifestAt int

	transferEnds time.Time // Ready fails until then, as it does during a leadership transfer
}

func newFixture(t *testing.T, n int, change func(*Config)) *fixture {
	t.Helper()
	b := &fixture{t: t, leader: -1, fetchCounts: make(map[string]int)}
	b.cond = sync.NewCond(&b.mu)
	for i := range n {
		k := &node{b: b, name: string(rune('a' + i)), fs: faultfs.New(uint64(i))}
		b.nodes = append(b.nodes, k)
	}
	for _, k := range b.nodes {
		k.cfg = b.config(k)
		if change != nil {
			change(&k.cfg)
		}
		k.open()
	}
	t.Cleanup(b.close)
	return b
}

func (b *fixture) now() time.Time { return time.Now().Add(time.Duration(b.clockOffset.Load())) }

type testSpec struct {
	MaxBytes int64
	MaxAge   time.Duration
	KeepAll  bool
	Entries  int
	OnFull   stream.OnFull
}

func spec(s testSpec) []byte {
	b, err := json.Marshal(s)
	if err != nil {
		panic(err)
	}
	return b
}

func (b *fixture) config(k *node) Config {
	return Config{
		Group: 3,
		OpenLog: func(o Opening) (Log, error) {
			inc, err := o.Key.incarnation()
			if err != nil {
				return nil, err
			}
			l, _, err := seglog.Open(seglog.Config{
				FS: k.fs, Dir: shardPath(o.Key), SegmentBytes: 16 << 10, First: o.First, Incarnation: inc, Fsync: seglog.FsyncManual, Now: b.now,
			})
			if err != nil {
				return nil, err
			}
			return Segments(l), nil
		},
		RemoveLog: func(key ShardKey) error {
			return errors.Join(statelog.Dir{FS: k.fs, Shard: shardPath(key)}.Remove(), seglog.Remove(k.fs, shardPath(key)))
		},
		StateDir: func(o Opening) (statelog.Dir, error) { return statelog.Dir{FS: k.fs, Shard: shardPath(o.Key)}, nil },
		Shard: func(o Opening) (stream.Config, error) {
			q, err := queueOf(o.Spec)
			return stream.Config{Name: stream.Name{Tenant: "t", Namespace: "n", Stream: "s"}, Shard: o.Key.Shard, Queue: q}, err
		},
		Settings: b.settings,
		Peers: func() (out []string) {
			for _, other := range b.nodes {
				if other != k {
					out = append(out, other.name)
				}
			}
			return out
		},
		Dial: b.dial,
		Moved: func(node string, term uint64) *stream.Moved {
			return &stream.Moved{NodeID: node, Addr: node + ":1", Generation: term}
		},
		Now: b.now, TrimEvery: time.Hour, HandOver: 500 * time.Millisecond, FetchBytes: 8 << 10,
	}
}

func (b *fixture) settings(raw []byte) (Settings, error) {
	var s testSpec
	if len(raw) > 0 {
		if err := json.Unmarshal(raw, &s); err != nil {
			return Settings{}, err
		}
	}
	return Settings{MaxBytes: s.MaxBytes, MaxAge: s.MaxAge, KeepAll: s.KeepAll}, nil
}

func queueOf(raw []byte) (stream.Queue, error) {
	var s testSpec
	if len(raw) > 0 {
		if err := json.Unmarshal(raw, &s); err != nil {
			return stream.Queue{}, err
		}
	}
	return stream.Queue{Entries: s.Entries, OnFull: s.OnFull}, nil
}

func shardPath(k ShardKey) string { return filepath.Join("/data", k.Incarnation, fmt.Sprint(k.Shard)) }

// dial connects to a node's fetches through a pipe.
func (b *fixture) dial(_ context.Context, name string) (net.Conn, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.IndexFunc(b.nodes, func(k *node) bool { return k.name == name })
	if i < 0 || b.nodes[i].stopped || b.closed {
		return nil, errors.New("nobody is there")
	}
	b.fetchCounts[name]++
	here, there := net.Pipe()
	f := b.nodes[i].fetches
	b.conns.Go(func() { f.Serve(b.t.Context(), there) })
	return here, nil
}

func testKey(n int) ShardKey {
	return ShardKey{Incarnation: fmt.Sprintf("%032x", 0xf0+n), Shard: uint32(n)}
}

// openShard opens a shard on all nodes and returns its key.
func (b *fixture) openShard(k *node, n int, o Opening) ShardKey {
	b.t.Helper()
	o.Key = testKey(n)
	if err := k.g.OpenShard(b.t.Context(), o); err != nil {
		b.t.Fatal(err)
	}
	return o.Key
}

func (k *node) shard(key ShardKey) *stream.Shard {
	k.b.t.Helper()
	s, ok := k.g.Shard(key)
	if !ok {
		k.b.t.Fatalf("%s has no shard %s", k.name, key)
	}
	return s
}

// publish publishes and waits for the result.
func (k *node) publish(key ShardKey, payloads ...string) stream.Result {
	k.b.t.Helper()
	return k.wait(k.publishAsync(key, &stream.Publish{Records: region(payloads...)}))
}

func (k *node) mustPublish(key ShardKey, payloads ...string) uint64 {
	k.b.t.Helper()
	r := k.publish(key, payloads...)
	if r.Err != nil {
		k.b.t.Fatal(r.Err)
	}
	return r.Offset
}

func (k *node) publishAsync(key ShardKey, p *stream.Publish) <-chan stream.Result {
	k.b.t.Helper()
	c := make(chan stream.Result, 2) // leaves space to detect a second result
	p.Done = func(r stream.Result) { c <- r }
	k.shard(key).Publish(p)
	return c
}

func (k *node) wait(c <-chan stream.Result) stream.Result {
	k.b.t.Helper()
	select {
	case r := <-c:
		return r
	case <-time.After(waitTimeout):
		k.b.t.Fatal("a publish was not answered")
	}
	return stream.Result{}
}

func region(payloads ...string) wire.Records {
	var b []byte
	for _, p := range payloads {
		b = wire.AppendRecord(b, []byte(p))
	}
	return wire.Records{Count: uint32(len(payloads)), Bytes: b}
}

// events reads a shard's log from an offset on, as "offset payload".
func (k *node) events(key ShardKey, from uint64) (out []string) {
	k.b.t.Helper()
	s := k.g.find(key)
	if s == nil {
		k.b.t.Fatalf("%s has no shard %s", k.name, key)
	}
	for from < s.Mark() {
		records, _, err := s.log.Records(from, 1<<20, nil)
		if err != nil {
			k.b.t.Fatalf("%s: read shard %s at %d: %v", k.name, key, from, err)
		}
		for _, r := range records {
			from = r.Base + uint64(r.Count)
			if r.Kind != seglog.KindEvents {
				out = append(out, fmt.Sprint(r.Base, " hidden"))
				continue
			}
			h, err := wire.ParseHeader(r.Frame)
			if err != nil {
				k.b.t.Fatal(err)
			}
			e, err := wire.DecodeEvents(h.Flags, r.Frame[wire.HeaderLen:])
			if err != nil {
				k.b.t.Fatal(err)
			}
			for i, p := range e.Records.All() {
				out = append(out, fmt.Sprint(e.Base+uint64(i))+" "+string(p))
			}
		}
	}
	return out
}
