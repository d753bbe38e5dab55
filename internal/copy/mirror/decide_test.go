package mirror

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestCopiesOnlyToThePeersStandby(t *testing.T) {
	random := testkit.Rand(t)
	stream := func(id string) *admin.Stream {
		return &admin.Stream{Incarnation: id, Mirror: admin.Mirror{
			Standby: random.IntN(2) == 0, Demoted: random.IntN(2) == 0, Promoting: random.IntN(4) == 0,
			Peer: string(rune('a' + random.IntN(3))), Turn: random.Uint64N(3),
		}}
	}
	for range 10000 {
		a, b := stream("a"), stream("b")
		if decide(pair{a, b}).copies && (!b.Mirror.Standby || b.Mirror.Promoting || b.Mirror.Peer != "a" || decide(pair{b, a}).copies) {
			t.Fatalf("decide from %+v to %+v: got a copy, want none", a.Mirror, b.Mirror)
		}
	}
}

func TestPageWaitsForItsLayout(t *testing.T) {
	standby := &admin.Stream{Spec: admin.StreamSpec{Shards: 1}}
	for _, page := range []admin.LogPage{{Shards: 2}, {Shards: 1, SealedEpoch: 1}} {
		if err := checkPage(&page, 0, standby); !errors.Is(err, errLayout) {
			t.Errorf("check %+v: got %v, want %v", page, err, errLayout)
		}
	}
}

func TestPageOfAnEarlierReleaseDoesNotStopTheStandby(t *testing.T) {
	wantFailure(t, "check a page without a shard count", checkPage(&admin.LogPage{}, 1, &admin.Stream{}), "upgrade")
}

func TestLagOmitsSkippedOffsets(t *testing.T) {
	const gap = 1 << 50
	stream := func(next, skipped uint64) *admin.Stream {
		return &admin.Stream{
			Spec: admin.StreamSpec{Shards: 1, Durability: "Durable"}, Mirror: admin.Mirror{Standby: true},
			Shards: []admin.Shard{{NextOffset: next, GapOffsets: skipped}},
		}
	}
	for want, standby := range map[uint64]*admin.Stream{10: stream(50, 0), 7: stream(3, 0), 5: stream(gap+5, gap), 1: stream(2*gap+9, 2*gap), 0: stream(2*gap+11, 2*gap)} {
		if got := (pair{stream(2*gap+10, 2*gap), standby}).lagRecords(); got != want {
			t.Errorf("lag of %+v: got %d, want %d", standby, got, want)
		}
	}
}

func TestAdviceCreatesNoSecondWriterAfterAFailover(t *testing.T) {
	production := &admin.Stream{Incarnation: "a", Mirror: admin.Mirror{Peer: "b", Turn: 2, Forced: true, Reason: admin.RoleFailover}}
	standby := &admin.Stream{Incarnation: "b", Mirror: admin.Mirror{Peer: "a", Standby: true}}
	if got := decide(pair{production, standby}).reason; !strings.Contains(got, "resync") || strings.Contains(got, "--force") {
		t.Errorf("advice for a standby that missed the failover: got %q, want only a resync", got)
	}
	rival := &admin.Stream{Incarnation: "b", Mirror: admin.Mirror{Peer: "a", Turn: 1, Forced: true, Reason: admin.RoleFailover}}
	for _, p := range []pair{{rival, production}, {production, rival}} {
		if v := decide(p); v.fences || v.reason == "" || strings.Contains(v.reason, "drill") {
			t.Errorf("decide after two failovers: got %+v, want advice without a fence or a drill", v)
		}
	}
}

func TestAdviceToDiscardFirstNamesAWayToKeepTheRecords(t *testing.T) {
	var streams []*admin.Stream
	for _, role := range []admin.Mirror{
		{},
		{Standby: true},
		{Standby: true, Stopped: "diverged"},
		{Standby: true, Demoted: true},
		{Forced: true},
		{Forced: true, Reason: admin.RoleFailover},
		{Forced: true, Reason: admin.RoleDrill},
		{Standby: true, Reason: admin.RoleSourceDeleted},
	} {
		for role.Turn = range uint64(3) {
			streams = append(streams, &admin.Stream{Spec: admin.StreamSpec{Durability: "Durable", Shards: 1}, Mirror: role})
		}
	}
	discards, saves := regexp.MustCompile(`'felix mirror resync'|delete (the|this|that|it) `), regexp.MustCompile(`'felix (mirror export|backup create)'`)
	advised := 0
	check := func(p pair) {
		reason := decide(p).reason + " "
		if at := discards.FindStringIndex(reason); at != nil {
			if advised++; !saves.MatchString(reason[:at[0]]) {
				t.Fatalf("advice for %+v and %+v: got %q, want an export or a backup before the records are discarded", p.src, p.dst, reason)
			}
		}
	}
	for _, dst := range streams {
		check(pair{dst: dst})
		for _, src := range streams {
			for _, peers := range [][2]string{{"west", "east"}, {"other", "east"}, {"other", "another"}, {"", ""}} {
				east, west := *src, *dst
				east.Incarnation, east.Mirror.Peer = "east", peers[0]
				west.Incarnation, west.Mirror.Peer = "west", peers[1]
				check(pair{&east, &west})
			}
		}
	}
	if advised == 0 {
		t.Error("advice: got none that discards records, want some")
	}
}

func TestResyncNamesRecordsThatTheSourceHasRemoved(t *testing.T) {
	spec := admin.StreamSpec{Durability: "Durable", Shards: 1}
	dst := &admin.Stream{Spec: spec, Mirror: admin.Mirror{Standby: true, Peer: "east"}, Shards: []admin.Shard{{OldestOffset: 5, NextOffset: 10}}}
	for oldest, want := range map[uint64]bool{5: false, 20: true} {
		src := &admin.Stream{Spec: spec, Incarnation: "east", Shards: []admin.Shard{{OldestOffset: oldest, NextOffset: 30}}}
		if got := strings.Join(resyncEffects(pair{src, dst}), "; "); strings.Contains(got, "the source has removed") != want {
			t.Errorf("effects if the source begins at %d: got %q, want a warning: %t", oldest, got, want)
		}
	}
}
