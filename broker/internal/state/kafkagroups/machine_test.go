package kafkagroups

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math"
	"strconv"
	"testing"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

var start = time.Unix(1_700_000_000, 0)

// run executes a command at a time after start, and returns the reason for its rejection.
func run(b *shardstate.Batch, c command, after time.Duration) string {
	err := b.Run(c.encode(), shardstate.Input{TimeMicros: start.Add(after).UnixMicro()}).Err
	if e, ok := errors.AsType[*stream.Error](err); ok {
		return e.Reason
	} else if err != nil {
		return err.Error()
	}
	return ""
}

func commitOf(group string, offset int64, term, epoch uint64) command {
	return command{op: opCommit, groups: []string{group}, operand: offset, fence: wire.KafkaFence{Term: term, Epoch: epoch}, metadata: []byte("m")}
}

func TestOffsetFormat(t *testing.T) {
	b, c := new(shardstate.State).Begin(), commitOf("g", 7, 2, 3)
	run(b, c, 0)
	entry, _ := b.Finish().Get(table, "g")
	if got := hex.EncodeToString(c.encode().Data); got != "01"+"0000000000000007"+"0000000000000002"+"0000000000000003"+"00016d"+"0167" {
		t.Errorf("command %s", got)
	}
	if got := hex.EncodeToString(entry.Value); entry.Version != 7 || got != "0000000000000002"+"0000000000000003"+"00060a24181e4000"+"6d" {
		t.Errorf("value %s, version %d", got, entry.Version)
	}
}

func TestSimpleOffsetFormat(t *testing.T) {
	const fence, none = "0000000000000002" + "0000000000000003", "0000000000000000" + "0000000000000000"
	b, c := new(shardstate.State).Begin(), commitOf("g", 7, 2, 3)
	for i, step := range []struct {
		op   byte
		want string
	}{{5, fence + "80"}, {3, none + "80"}, {5, fence + "80"}, {1, fence + "00"}, {5, fence + "00"}} {
		c.op = step.op
		run(b, c, 0)
		entry, _ := b.Finish().Get(table, "g")
		if got, want := hex.EncodeToString(entry.Value), step.want+"060a24181e4000"+"6d"; got != want || decodeStored(entry.Value).used != start.UnixMicro() {
			t.Errorf("step %d, operation %d: got %s (%+v), want %s", i, step.op, got, decodeStored(entry.Value), want)
		}
	}
}

func TestExtendedOffsetFormat(t *testing.T) {
	b, c := new(shardstate.State).Begin(), commitOf("g", 7, 2, 3)
	c.extraDays = 23
	run(b, c, 0)
	entry, _ := b.Finish().Get(table, "g")
	if got, want := hex.EncodeToString(c.encode().Data), "81"+"0000000000000007"+"0000000000000002"+"0000000000000003"+"0001"+"0017"+"6d"+"0167"; got != want {
		t.Errorf("command: got %s, want %s", got, want)
	}
	if got, want := hex.EncodeToString(entry.Value), "0017000000000002"+"0000000000000003"+"40060a24181e4000"+"6d"; got != want {
		t.Errorf("value: got %s, want %s", got, want)
	}
	if got := decodeStored(entry.Value).fence; got != c.fence {
		t.Errorf("fence: got %v, want %v", got, c.fence)
	}
	run(b, command{op: opTouch, groups: c.groups}, day)
	for i, want := range []bool{true, false} {
		run(b, command{op: opExpire, groups: c.groups, operand: start.Add(24*day).UnixMicro() + int64(i)}, 0)
		if _, got := b.Finish().Get(table, "g"); got != want {
			t.Errorf("exists after expiry %d: got %t, want %t", i, got, want)
		}
	}
}

func TestRetentionTimeIsRoundedUp(t *testing.T) {
	week := Retention.Milliseconds()
	for millis, want := range map[int64]uint16{math.MinInt64: 0, 1: 0, week: 0, week + 1: 1, 2 * week: 7, math.MaxInt64: math.MaxUint16} {
		if got := extraDays(&wire.KafkaOffsetCommit{RetentionMS: millis}); got != want {
			t.Errorf("extraDays(%d): got %d, want %d", millis, got, want)
		}
	}
}

func TestOlderCommitsAreFenced(t *testing.T) {
	b := new(shardstate.State).Begin()
	for i, tt := range []struct {
		term, epoch uint64
		after       time.Duration
		want        string
	}{
		{2, 5, 0, ""}, {2, 5, 0, ""}, {2, 4, 0, wire.ReasonKafkaFenced}, {1, 9, time.Minute, wire.ReasonKafkaFenced}, {3, 1, 0, ""}, {1, 1, fenceLife, ""},
	} {
		if got := run(b, commitOf("g", int64(i), tt.term, tt.epoch), tt.after); got != tt.want {
			t.Errorf("commit %d: %q, want %q", i, got, tt.want)
		}
	}
}

func TestFullShardAcceptsOnlyExistingGroups(t *testing.T) {
	b := new(shardstate.State).Begin()
	for i := range MaxGroupsPerShard {
		run(b, commitOf(strconv.Itoa(i), 1, 0, 0), 0)
	}
	if added, existing := run(b, commitOf("new", 1, 0, 0), 0), run(b, commitOf("9999", 2, 0, 0), 0); added != wire.ReasonTooManyKafkaGroups || existing != "" {
		t.Errorf("new group: %q; existing group: %q", added, existing)
	}
}

func TestOnlyIdenticalRecentCommitIsSkipped(t *testing.T) {
	b := new(shardstate.State).Begin()
	run(b, commitOf("g", 7, 2, 3), 0)
	view := shardstate.View{State: b.Finish()}
	same := wire.KafkaOffsetCommit{GroupRef: wire.GroupRef{Group: "g"}, Offset: 7, Metadata: []byte("m"), Fence: wire.KafkaFence{Term: 2, Epoch: 3}}
	offset, metadata, epoch := same, same, same
	offset.Offset, metadata.Metadata, epoch.Fence.Epoch = 8, nil, 4
	if !unchanged(view, &same, start) || unchanged(view, &same, start.Add(touchInterval)) ||
		unchanged(view, &offset, start) || unchanged(view, &metadata, start) || unchanged(view, &epoch, start) {
		t.Error("the wrong commits count as unchanged")
	}
}

func TestSweepExpiresOnlyUnusedGroups(t *testing.T) {
	b := new(shardstate.State).Begin()
	run(b, commitOf("idle", 1, 0, 0), 0)
	run(b, commitOf("active", 1, 0, 0), 0)
	run(b, commitOf("recent", 1, 0, 0), 2*day)
	run(b, commitOf("racing", 1, 0, 0), 0)
	b.Load(shardstate.Change{Table: table, Key: "restored", Entry: shardstate.Entry{Value: stored{}.encode(), Version: 1}})
	plan := planSweep(b.Finish(), []string{"active"}, start.Add(8*day), start.Add(day))
	run(b, commitOf("racing", 1, 0, 0), 8*day)
	for _, c := range plan {
		run(b, c, 8*day)
	}
	for _, name := range []string{"idle", "active", "recent", "racing", "restored"} {
		if entry, ok := b.Finish().Get(table, name); ok == (name == "idle") || ok && (entry.Version != 1 || decodeStored(entry.Value).used == 0) {
			t.Errorf("%s: %+v, %v", name, entry, ok)
		}
	}
}

func FuzzParseCommand(f *testing.F) {
	f.Add(new(commitOf("g", 7, 2, 3)).encode().Data)
	f.Add((&command{op: opSimple, extraDays: 1}).encode().Data)
	f.Fuzz(func(t *testing.T, data []byte) {
		if c, err := parseCommand(data); err == nil && !bytes.Equal(c.encode().Data, data) {
			t.Errorf("%x encodes as %x", data, c.encode().Data)
		}
	})
}
