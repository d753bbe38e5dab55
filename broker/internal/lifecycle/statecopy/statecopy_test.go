package statecopy

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"strings"
	"testing"

	"felix.dev/felix/internal/format/groupformat"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

// testShard executes commands in memory.
type testShard struct {
	shardstate.View

	turn      uint64
	oldest    uint64
	gap       uint64       // an offset inside a gap, or 0
	onExecute func() error // runs before each command
}

func (s *testShard) ReadState(context.Context) (shardstate.View, error) { return s.View, nil }

func (s *testShard) Oldest() uint64 { return s.oldest }

func (s *testShard) InGap(offset uint64) bool { return offset != 0 && offset == s.gap }

func (s *testShard) Execute(_ context.Context, c shardstate.Command) (any, error) {
	if s.onExecute != nil {
		if err := s.onExecute(); err != nil {
			return nil, err
		}
	}
	out := s.run(c)
	return out.Result, out.Err
}

func (s *testShard) run(c shardstate.Command) shardstate.Outcome {
	b := s.Begin()
	defer func() { s.State = b.Finish() }()
	return b.Run(c, shardstate.Input{Next: s.Next})
}

func (s *testShard) put(changes ...shardstate.Change) {
	s.run(shardstate.Command{Machine: shardstate.MachineLoad, Data: shardstate.AppendChanges(nil, changes...)})
}

// switchRole demotes or promotes the shard.
func (s *testShard) switchRole() {
	s.turn++
	s.run(shardstate.Role{Standby: !s.Role().Standby, Epoch: s.Role().Epoch + 1}.Command())
}

func newPair(end uint64) (source, standby *testShard) {
	source, standby = &testShard{turn: 1}, new(testShard)
	standby.switchRole()
	source.Next, standby.Next = end, end
	return source, standby
}

func entry(table shardstate.Table, key string, value []byte, version uint64) shardstate.Change {
	return shardstate.Change{Table: table, Key: key, Entry: shardstate.Entry{Value: value, Version: version}}
}

// nativeGroup returns the header of a group that has one unfinished record and one dead letter.
func nativeGroup(name string, cursor uint64) shardstate.Change {
	return entry(shardstate.TableGroups, name, (&groupformat.Header{Cursor: cursor, Next: cursor + 1, DeadLetters: 1}).Encode(), 7)
}

func kafkaGroup(name string, offset uint64, metadataBytes int) shardstate.Change {
	return entry(shardstate.TableKafkaOffsets, name, make([]byte, 24+metadataBytes), offset)
}

// contents describes all entries that a copy can change.
func contents(s *shardstate.State) map[string]string {
	all := make(map[string]string)
	for c := range copiedEntries(s, "", true) {
		text := fmt.Sprintf("%d %x", c.Version, crc32.ChecksumIEEE(c.Value))
		if c.IsKafkaOffset() {
			text = fmt.Sprint(int64(c.Version))
		} else if h := groupformat.ParseHeader(c.Value); c.Table == shardstate.TableGroups {
			text = fmt.Sprintf("%d-%d dead=%d", h.Cursor, h.Next, h.DeadLetters)
		}
		all[c.Table.String()+"/"+c.Key] = text
	}
	return all
}

func checkContents(t *testing.T, when string, s *shardstate.State, want map[string]string) {
	t.Helper()
	if got := contents(s); !maps.Equal(got, want) {
		t.Fatalf("%s: got state %v, want %v", when, got, want)
	}
}

// process is a mirror process that can pause between its requests.
type process struct {
	from, to *testShard
	in       Import
	cursor   []byte
}

func newProcess(from, to *testShard, all bool) *process {
	return &process{from: from, to: to, in: Import{RoleEpoch: to.Role().Epoch, All: all}}
}

func (p *process) step(ctx context.Context) (done bool, err error) {
	if p.cursor == nil {
		p.in.Source.Turn = p.to.turn
		p.cursor, err = p.in.Run(ctx, p.to)
		return p.cursor == nil, err
	}
	p.in.Page, err = Read(ctx, p.from, Source{Turn: p.from.turn}, p.from.Role().Standby, p.cursor)
	p.cursor = nil
	return p.in.Page == nil, err
}

// withPage returns p after it has read its first page.
func (p *process) withPage(t *testing.T) *process {
	t.Helper()
	for range 2 {
		if done, err := p.step(t.Context()); done {
			t.Fatalf("read the first page: got none and error %v, want a page", err)
		}
	}
	return p
}

func (p *process) finish(ctx context.Context) error {
	for {
		if done, err := p.step(ctx); done {
			return err
		}
	}
}

func mustCopy(t *testing.T, from, to *testShard, all bool) {
	t.Helper()
	testkit.Must(t, newProcess(from, to, all).finish(t.Context()))
}

func TestPositionsFollowTheSourceUpToTheStandbysEnd(t *testing.T) {
	a, b := newPair(5)
	a.Next = 10
	a.put(nativeGroup("g", 8), kafkaGroup("k", 9, 0), kafkaGroup("unset", 1<<64-1, 0), entry(shardstate.TableCommits, "c", nil, 1))
	mustCopy(t, a, b, false)
	checkContents(t, "lagging", b.State, map[string]string{"groups/g": "5-5 dead=0", "kafka_offsets/k": "5", "kafka_offsets/unset": "-1"})
	b.Next = 10
	mustCopy(t, a, b, false)
	checkContents(t, "caught up", b.State, map[string]string{"groups/g": "8-8 dead=0", "kafka_offsets/k": "9", "kafka_offsets/unset": "-1"})
	before := b.Revision()
	if mustCopy(t, a, b, false); b.Revision() != before {
		t.Errorf("idle copy: got revision %d, want %d", b.Revision(), before)
	}
	a.State = nil
	mustCopy(t, a, b, false)
	checkContents(t, "deleted", b.State, nil)
}

func TestOutdatedPageChangesNothing(t *testing.T) {
	for _, final := range []bool{false, true} {
		for _, duringImport := range []bool{false, true} {
			a, b := newPair(10)
			a.put(nativeGroup("g", 8))
			stale := newProcess(a, b, false).withPage(t)
			var want map[string]string
			b.onExecute = func() error {
				b.onExecute = nil
				if a.put(nativeGroup("g", 2)); final {
					a.switchRole()
				}
				mustCopy(t, a, b, final)
				want = contents(b.State)
				return nil
			}
			if !duringImport {
				testkit.Must(t, b.onExecute())
			}
			for done := false; !done; {
				var err error
				done, err = stale.step(t.Context())
				testkit.Must(t, err)
				checkContents(t, fmt.Sprintf("final=%t duringImport=%t", final, duringImport), b.State, want)
			}
			if got := Copied(b.View); got != final {
				t.Errorf("Copied: got %t, want %t", got, final)
			}
		}
	}
}

func TestCopyRestartsAfterAnAbortedSwitch(t *testing.T) {
	a, b := newPair(10)
	for i := range 3 {
		a.put(entry(shardstate.TableCommits, fmt.Sprint(i), make([]byte, shardstate.PageBytes), 1))
	}
	a.switchRole()
	_, err := newProcess(a, b, true).withPage(t).step(t.Context())
	if err != nil || Copied(b.View) {
		t.Fatalf("store the first page: got error %v and Copied %t, want an incomplete copy", err, Copied(b.View))
	}
	b.turn += 2
	b.run(shardstate.Role{Standby: true, Epoch: b.Role().Epoch + 1}.Command())
	a.switchRole()
	a.put(shardstate.Change{Table: shardstate.TableCommits, Key: "0", Deleted: true}, nativeGroup("g", 8))
	a.switchRole()
	mustCopy(t, a, b, true)
	checkContents(t, "after the second switch", b.State, contents(a.State))
}

func TestCopyIsRejected(t *testing.T) {
	for name, tt := range map[string]struct {
		all     bool
		prepare func(a, b *testShard)
		want    error
	}{
		"writable source":    {true, func(_, _ *testShard) {}, ErrConflict},
		"missing records":    {true, func(a, b *testShard) { a.switchRole(); b.Next-- }, ErrConflict},
		"stale source state": {true, func(a, b *testShard) { a.switchRole(); a.Next++; b.Next++ }, ErrConflict},
		"source rolled back": {false, func(a, _ *testShard) { a.Next-- }, ErrConflict},
		"source recovered":   {false, func(a, _ *testShard) { a.gap, a.Next = 10, 100 }, ErrConflict},
		"another turn":       {false, func(a, _ *testShard) { a.turn++ }, ErrConflict},
		"promoting":          {false, func(_, b *testShard) { testkit.Must(t, Settle(t.Context(), b)) }, ErrConflict},
		"promoted":           {false, func(_, b *testShard) { b.switchRole() }, shardstate.ErrRole},
		"promoted in flight": {false, func(_, b *testShard) { b.onExecute = func() error { b.switchRole(); return nil } }, shardstate.ErrRole},
	} {
		a, b := newPair(10)
		a.put(nativeGroup("g", 8))
		p := newProcess(a, b, tt.all)
		tt.prepare(a, b)
		if err := p.finish(t.Context()); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
		checkContents(t, name, b.State, nil)
	}
}

func TestSettleKeepsADemotedShardsStateUntilItsLogGrows(t *testing.T) {
	for imported := range uint64(2) {
		a, _ := newPair(10)
		a.put(nativeGroup("g", 8), entry(shardstate.TableShard, shardstate.KeyCommit, nil, 1), entry(shardstate.TableCommits, "c", nil, 1))
		for i := range 40 { // deleting these takes two commands
			a.put(entry(shardstate.TableMessageIDs, fmt.Sprint(i, strings.Repeat("k", 30<<10)), nil, 1))
		}
		want := contents(a.State)
		a.switchRole()
		if a.Next += imported; imported > 0 {
			want = map[string]string{"groups/g": "8-8 dead=0"}
		}
		checkContents(t, "backup", Consistent(a.View).State, want)
		for range 2 {
			testkit.Must(t, Settle(t.Context(), a))
			checkContents(t, fmt.Sprintf("Settle after %d imported records", imported), a.State, want)
			a.Next += 1000 // the gap
		}
	}
}

func TestSettleRaisesKafkaOffsetsToTheOldestRecord(t *testing.T) {
	a, b := newPair(10)
	a.put(kafkaGroup("behind", 2, shardstate.PageBytes), kafkaGroup("current", 8, 0), kafkaGroup("unset", 1<<64-1, 0))
	mustCopy(t, a, b, false)
	a.put(kafkaGroup("current", 9, 0))
	_, err := newProcess(a, b, false).withPage(t).step(t.Context()) // stores only the first page
	b.oldest = 5
	testkit.Must(t, errors.Join(err, Settle(t.Context(), b)))
	checkContents(t, "Settle", b.State, map[string]string{"kafka_offsets/behind": "5", "kafka_offsets/current": "8", "kafka_offsets/unset": "-1"})
}

// Processes of both kinds and directions pause for any time, and commands fail. A forced promotion at any moment must
// leave the source's whole state, or only positions that skip nothing.
func TestRandomSwitchovers(t *testing.T) {
	ctx, r := t.Context(), testkit.Rand(t)
	a, b := newPair(1)
	errInjected := errors.New("injected failure")
	a.onExecute = func() error { return []error{errInjected, nil, nil, nil, nil}[r.IntN(5)] }
	b.onExecute = a.onExecute
	var processes [4]*process
	for step := 0; b.turn < 8; step++ {
		switch i, key := r.IntN(len(processes)), fmt.Sprint(r.IntN(3)); {
		case r.IntN(3) > 0:
			if processes[i] == nil && r.IntN(4) == 0 {
				processes[i] = newProcess(b, a, i%2 == 0)
			} else if processes[i] == nil {
				processes[i] = newProcess(a, b, i%2 == 0)
			}
			done, err := processes[i].step(ctx)
			if err != nil && !errors.Is(err, errInjected) && !errors.Is(err, ErrConflict) && !errors.Is(err, shardstate.ErrRole) {
				t.Fatalf("step %d: got %v, want a conflict or no error", step, err)
			}
			if done {
				processes[i] = nil
			}
		case Copied(b.View):
			checkContents(t, fmt.Sprint("planned promotion at step ", step), b.State, contents(a.State))
			b.switchRole()
			a, b = b, a
		case a.Role().Standby || i == 0:
			b.Next = a.Next
		case r.IntN(8) == 0:
			a.switchRole()
		default:
			size := func() int { return shardstate.PageBytes * (r.IntN(6) / 5) }
			tables := []shardstate.Table{shardstate.TableCommits, shardstate.TableGroupAcks, shardstate.TableDeadLetters, shardstate.TableMessageIDs}
			other := entry(tables[r.IntN(len(tables))], key, make([]byte, size()), a.Next)
			other.Deleted = r.IntN(3) == 0
			a.put(other, nativeGroup(key, a.Next), kafkaGroup(key, a.Next, size()))
			a.Next++
		}
		if step > 100_000 || a.Role().Standby && !isComplete(a.View) {
			t.Fatalf("step %d: the demoted source's state was changed or never copied", step)
		}
		if !isComplete(b.View) {
			checkForcedPromotion(t, a, &testShard{View: b.View})
		}
	}
}

func checkForcedPromotion(t *testing.T, source, standby *testShard) {
	t.Helper()
	testkit.Must(t, Settle(t.Context(), standby))
	for c := range copiedEntries(standby.State, "", true) {
		committed, _ := source.Get(shardstate.TableKafkaOffsets, c.Key) // equals the native group's position
		got, limit := c.Version, min(committed.Version, standby.Next)
		if h := groupformat.ParseHeader(c.Value); c.Table == shardstate.TableGroups {
			got = h.Next
		}
		if !hasPositions(c.Table) || got > limit {
			t.Fatalf("forced promotion: got %s/%s at %d, want only positions up to %d", c.Table, c.Key, got, limit)
		}
	}
}
