package problem

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
)

const (
	day      = 24 * time.Hour
	interval = 5 * time.Second
)

var now = time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)

// healthy returns the facts of the brokers a, b and c, as a sees them. They have one group, which a leads.
func healthy() *Facts {
	f := &Facts{Now: now, Self: "a", Groups: []Group{{ID: 1, Wanted: 3, Leader: "a"}}}
	nodes := []string{"a", "b", "c"}
	for _, node := range nodes {
		p := Process{Ready: true, Disk: Disk{Total: 1000, Free: 150}}
		p.Certificates = []Certificate{{Use: PeerCertificate, NotBefore: now.Add(-300 * day), NotAfter: now.Add(65 * day)}}
		for _, other := range nodes {
			if other != node {
				p.Links = append(p.Links, Link{To: other})
			}
		}
		f.Brokers = append(f.Brokers, Broker{Node: node, Up: true, Heard: now, Process: p})
		f.Groups[0].Members = append(f.Groups[0].Members, Member{Node: node, Voter: true, Up: true, CaughtUp: true})
	}
	return f
}

func (f *Facts) cut(from int, to string) {
	for i, l := range f.Brokers[from].Process.Links {
		if l.To == to {
			f.Brokers[from].Process.Links[i].Error = "timeout"
		}
	}
}

func (f *Facts) kill(i int) {
	f.Brokers[i].Up = false
	f.Groups[0].Members[i].Up, f.Groups[0].Members[i].CaughtUp = false, false
	for from := range f.Brokers {
		f.cut(from, f.Brokers[i].Node)
	}
}

// lasting returns the list after facts have been unchanged for the given time.
func lasting(f *Facts, d time.Duration) List {
	found := Find(f)
	var h History
	for range d/interval + 1 {
		h = h.Observe(found, interval)
	}
	return found.List(h)
}

func names(l List) (out []string) {
	for _, p := range l.Problems {
		out = append(out, string(p.Reason)+" "+p.Object)
	}
	return out
}

func withFault(fault Fault) func(*Facts, *Process) {
	return func(_ *Facts, p *Process) {
		p.Shards = []Faults{{Fault: fault}}
		p.Shards[0].Add("t/n/s", func() StreamFault { return StreamFault{Text: "error"} })
	}
}

// scenarios change the facts of a healthy cluster. p is the process of broker b.
var scenarios = []struct {
	name   string
	change func(f *Facts, p *Process)
	want   string // problems after ten minutes
}{
	{"healthy", func(*Facts, *Process) {}, ""},
	{"dead broker", func(f *Facts, _ *Process) { f.kill(1) }, "broker_down broker/b, under_replicated group/1"},
	{"dead broker's old report", func(f *Facts, p *Process) { f.kill(1); p.Disk.Full = true }, "broker_down broker/b, under_replicated group/1"},
	{"dead owner", func(f *Facts, _ *Process) {
		f.kill(1)
		f.Brokers[1].Shards, f.Brokers[1].Owned = 2, Streams{1, []string{"t/n/s"}}
	}, "shard_unavailable stream/t/n/s, broker_down broker/b, under_replicated group/1"},
	{"blocked repair", func(f *Facts, _ *Process) {
		f.kill(1)
		f.Brokers[1].Repair = Repair{IsBlocked: true, Blocked: "no spare broker"}
	}, "broker_down broker/b, repair_blocked broker/b, under_replicated group/1"},
	{"cut off", func(f *Facts, _ *Process) { f.kill(1); f.kill(2) }, "broker_isolated broker/a, no_majority group/1, broker_down broker/b, broker_down broker/c"},
	{"one-way partition of others", func(f *Facts, _ *Process) { f.cut(1, "c") }, "peer_unreachable broker/c"},
	{"partition from the leader's followers", func(f *Facts, _ *Process) {
		f.Groups[0].Leader, f.Brokers[2].Up, f.Groups[0].Members[2].Up = "b", false, false
		f.Groups[0].Members[0].Stuck = "I/O error"
		f.cut(0, "c")
	}, "peer_unreachable broker/c, broker_down broker/c, replica_stuck broker/a, under_replicated group/1"},
	{"no leader", func(f *Facts, _ *Process) { f.Groups[0].Leader = "" }, "group_without_leader group/1"},
	{"stuck majority", func(f *Facts, _ *Process) {
		f.Groups[0].Members[1].Stuck, f.Groups[0].Members[2].Stuck = "I/O error", "I/O error"
	}, "no_majority group/1, replica_stuck broker/b, replica_stuck broker/c"},
	{"lagging", func(f *Facts, _ *Process) { f.Groups[0].Members[1].CaughtUp = false }, "replica_lagging broker/b, under_replicated group/1"},
	{"pending group", func(f *Facts, _ *Process) { f.Groups = append(f.Groups, Group{ID: 2, Wanted: 3, Pending: true}) }, "under_replicated group/2"},
	{"diverged", func(f *Facts, _ *Process) { f.Diverged = []Divergence{{Node: "b", Group: 1}} }, "replica_diverged group/1"},
	{"lost", func(f *Facts, _ *Process) { f.Lost = Streams{3, []string{"t/n/s"}} }, "shard_lost cluster, shard_lost stream/t/n/s"},
	{"blocked drain", func(f *Facts, _ *Process) { f.Brokers[1].DrainBlocked = []string{"no space"} }, "drain_blocked broker/b"},
	{"drain without a leader", func(f *Facts, _ *Process) {
		f.Brokers[1].Draining, f.Groups[0].Leader = true, ""
	}, "group_without_leader group/1, drain_blocked broker/b"},
	{"running move", func(f *Facts, _ *Process) { f.Moves = []Move{{Stream: "t/n/s", From: "a", To: "b"}} }, ""},
	{"failing move", func(f *Facts, _ *Process) { f.Moves = []Move{{Stream: "t/n/s", From: "a", To: "b", Error: "EIO"}} }, "move_blocked stream/t/n/s"},
	{"not ready", func(_ *Facts, p *Process) { p.Ready = false }, "broker_not_ready broker/b"},
	{"filling disk", func(_ *Facts, p *Process) { p.Disk.Free = 149 }, "disk_filling broker/b"},
	{"laptop", func(_ *Facts, p *Process) { p.Disk = Disk{Total: 500 << 30, Free: 20 << 30, Shared: true} }, ""},
	{"filling laptop", func(_ *Facts, p *Process) { p.Disk = Disk{Total: 500 << 30, Free: 1 << 29, Shared: true} }, "disk_filling broker/b"},
	{"full disk", func(_ *Facts, p *Process) { p.Disk = Disk{Total: 1000, Full: true, Error: "ENOSPC"} }, "disk_full broker/b"},
	{"hung disk", func(_ *Facts, p *Process) { p.Disk.Waiting = time.Minute }, "disk_failing broker/b"},
	{"failing disk", func(_ *Facts, p *Process) { p.Disk.Error = "EIO" }, "disk_failing broker/b"},
	{"poisoned WAL", func(_ *Facts, p *Process) { p.Disk.Poisoned, p.Disk.Error = "EIO", "EIO" }, "log_poisoned broker/b"},
	{"blocked WAL", func(_ *Facts, p *Process) { p.Disk.WALBlocked = true }, "wal_blocked broker/b"},
	{"corrupt shard", withFault(FaultCorrupt), "shard_corrupt stream/t/n/s"},
	{"missing files", withFault(FaultMissing), "shard_unavailable stream/t/n/s"},
	{"unloaded shard", withFault(FaultUnloaded), "shard_unloaded stream/t/n/s"},
	{"unserved shard", withFault(FaultUnserved), "shard_unavailable stream/t/n/s"},
	{"fault of a later release", withFault("new"), "shard_unavailable stream/t/n/s"},
	{"database of a shard", withFault(FaultDatabase), "database_unavailable stream/t/n/s"},
	{"read-only database", func(_ *Facts, p *Process) { p.Databases = []Database{{Unwritable: true}} }, "database_unavailable broker/b"},
	{"degraded database", func(_ *Facts, p *Process) { p.Databases = []Database{{Text: "polling"}} }, "database_degraded broker/b"},
	{"memory", func(_ *Facts, p *Process) { p.MemoryFull = true }, "memory_full broker/b"},
	{"clock", func(_ *Facts, p *Process) { p.Clock = "jumped" }, "clock_wrong broker/b"},
	{"background", func(_ *Facts, p *Process) { p.Failing = []Task{{"retention", "EIO"}} }, "background_failing broker/b"},
	{"blocked consumer groups", func(f *Facts, p *Process) {
		p.BlockedGroups = BlockedGroups{Count: 2, Named: []BlockedGroup{{Stream: "t/n/s", Group: "g", Limit: "retry_bytes"}}}
		f.Brokers[2].Process.BlockedGroups = BlockedGroups{Count: 1, Named: []BlockedGroup{{Stream: "t/n/s", Group: "g", Shard: 1}}}
	}, "consumer_group_blocked broker/b, consumer_group_blocked stream/t/n/s"},
	{"hand-over", func(_ *Facts, p *Process) { p.HandOver = "sticky; fix it" }, "hand_over_blocked broker/b"},
	{"quarantine", func(_ *Facts, p *Process) { p.Quarantined = 1 }, "data_quarantined broker/b"},
	{"keys", func(_ *Facts, p *Process) { p.KeyFiles = []string{"invalid"} }, "token_keys_unusable broker/b"},
	{"upstream", func(_ *Facts, p *Process) { p.Upstream = []string{"refused"} }, "upstream_unavailable broker/b"},
	{"old catalog", func(_ *Facts, p *Process) { p.CatalogAge = time.Hour }, "revocations_stale broker/b"},
	{"expiring", func(_ *Facts, p *Process) { p.Certificates[0].NotAfter = now.Add(6 * day) }, "certificate_expiring certificate/b/peer"},
	{"expired", func(_ *Facts, p *Process) { p.Certificates[0].NotAfter = now }, "certificate_expired certificate/b/peer, peer_unreachable broker/b"},
	{"not valid yet", func(_ *Facts, p *Process) {
		p.Certificates[0].Use, p.Certificates[0].NotBefore = ServerCertificate, now.Add(time.Hour)
	}, "certificate_expired certificate/b/server"},
}

func namesHostCommand(remedy string) bool {
	return strings.Contains(remedy, "'felix ") && !strings.Contains(remedy, "kubectl port-forward")
}

func TestFind(t *testing.T) {
	uncovered := Reasons()
	for _, s := range scenarios {
		for _, platform := range []Platform{Hosts, Kubernetes} {
			f := healthy()
			f.Platform = platform
			s.change(f, &f.Brokers[1].Process)
			list := lasting(f, 10*time.Minute)
			if got := strings.Join(names(list), ", "); got != s.want {
				t.Errorf("%s: got %q, want %q", s.name, got, s.want)
			}
			for _, p := range list.Problems {
				uncovered = slices.DeleteFunc(uncovered, func(r Reason) bool { return r == p.Reason })
				if p.Cause == "" || p.Remedy == "" || p.Severity != p.Reason.Severity() {
					t.Errorf("%s: got %+v, want a cause, a remedy and the reason's severity", s.name, p)
				}
				if platform == Hosts && regexp.MustCompile(`kubectl|spec\.|pod\b`).MatchString(p.Remedy) {
					t.Errorf("%s on hosts: got the remedy %q, want none for Kubernetes", s.name, p.Remedy)
				}
				if platform == Kubernetes && namesHostCommand(p.Remedy) {
					t.Errorf("%s on Kubernetes: got the remedy %q, want kubectl, or a way to reach the pod", s.name, p.Remedy)
				}
				if platform == Kubernetes && (p.Reason == DiskFull || p.Reason == DiskFilling) && !strings.Contains(p.Remedy, "spec.storage.size") {
					t.Errorf("%s on Kubernetes: got the remedy %q, want spec.storage.size", s.name, p.Remedy)
				}
			}
		}
	}
	if len(uncovered) > 0 {
		t.Errorf("reasons without a scenario: got %v, want none", uncovered)
	}
}

func TestRestartIsNotCritical(t *testing.T) {
	f := healthy()
	f.kill(1)
	f.Brokers[1].Shards, f.Brokers[1].Owned = 1, Streams{1, []string{"t/n/s"}}
	want := []string{"broker_down broker/b", "under_replicated group/1"}
	for name, list := range map[string]List{"at once": lasting(f, 0), "after 55 s": lasting(f, 55*time.Second), "without a history": Find(f).Snapshot()} {
		if diff := cmp.Diff(want, names(list)); diff != "" {
			t.Errorf("problems %s (-want +got):\n%s", name, diff)
		}
	}
	f.Now = now.Add(time.Minute)
	if got := Find(f).Snapshot().Counts[ShardUnavailable]; got != 1 {
		t.Errorf("unavailable streams a minute after the last report: got %d, want 1", got)
	}
	for noticed, want := range map[time.Duration]int{0: 0, 45 * time.Second: 1} {
		if got := lasting(f, noticed).Counts[ShardUnavailable]; got != want {
			t.Errorf("unavailable streams a minute after the last report, and %v after its failure was noticed: got %d, want %d", noticed, got, want)
		}
	}
}

func TestGroupStaysUnderReplicatedUntilItsVoterHasCaughtUp(t *testing.T) {
	down, behind := healthy(), healthy()
	down.kill(1)
	behind.Groups[0].Members[1].CaughtUp = false
	if got := names(lasting(behind, 0)); len(got) > 0 {
		t.Errorf("problems of a voter that has just fallen behind: got %v, want none", got)
	}
	history := History{}.Observe(Find(down), interval)
	if diff := cmp.Diff([]string{"under_replicated group/1"}, names(Find(behind).List(history))); diff != "" {
		t.Errorf("problems of a voter that has just returned (-want +got):\n%s", diff)
	}
	if got := names(Find(healthy()).List(history)); len(got) > 0 {
		t.Errorf("problems after it has caught up: got %v, want none", got)
	}
}

func TestOwnerThatStaysDownAfterARestartOfAllBrokersIsReportedWithinAMinute(t *testing.T) {
	f := healthy()
	f.kill(1)
	f.Brokers[1].Shards, f.Brokers[1].Owned, f.Brokers[1].Heard = 1, Streams{1, []string{"t/n/s"}}, time.Time{}
	for observed, want := range map[time.Duration]int{30 * time.Second: 0, 50 * time.Second: 1} {
		if got := lasting(f, observed).Counts[ShardUnavailable]; got != want {
			t.Errorf("unavailable streams %v after the first observation: got %d, want %d", observed, got, want)
		}
	}
}

func TestIntermittentFaultIsListedIfItPrevails(t *testing.T) {
	f := healthy()
	f.Groups[0].Leader = ""
	for pattern, want := range map[string]bool{"xxx": false, "xxxx": true, "xx.xx.xx.xx": true, "x.x.x.x.x.x.x": false, "xxxx....x": false} {
		var h History
		for _, present := range pattern {
			if present == 'x' {
				h = h.Observe(Find(f), interval)
			} else {
				h = h.Observe(nil, interval)
			}
		}
		if got := len(Find(f).List(h).Problems) > 0; got != want {
			t.Errorf("listed after %s: got %t, want %t", pattern, got, want)
		}
	}
}

func TestCertificateThatIsRenewedInTimeIsNotReported(t *testing.T) {
	for _, c := range []struct {
		lifetime, left, warning time.Duration
		want                    int
	}{
		{day, 8 * time.Hour, 0, 0},
		{day, 5 * time.Hour, 0, 1},
		{90 * day, 30 * day, 0, 0},
		{90 * day, 2 * day, day, 0},
		{90 * day, time.Hour, day, 1},
		{3650 * day, 22 * day, 0, 0},
		{365 * day, 20 * day, 0, 1},
	} {
		f := healthy()
		f.Brokers[0].Process.Certificates[0] = Certificate{Use: ServerCertificate, NotBefore: now.Add(c.left - c.lifetime), NotAfter: now.Add(c.left), Warning: c.warning}
		if got := lasting(f, 0).Counts[CertificateExpiring]; got != c.want {
			t.Errorf("%+v: got %d problems, want %d", c, got, c.want)
		}
	}
}

func TestListIsBoundedAndCountsEverything(t *testing.T) {
	const streams = 10_000
	faults := Faults{Fault: FaultCorrupt}
	for i := range streams {
		faults.Add(fmt.Sprintf("t/n/%05d", i*7%streams), func() StreamFault { return StreamFault{Text: strings.Repeat("é", 5000)} })
	}
	f := healthy()
	f.Brokers[0].Process.Shards = []Faults{faults}
	for i := range streams {
		f.Moves = append(f.Moves, Move{Stream: fmt.Sprint("t/n/", i), Error: "EIO"})
	}
	list := lasting(f, time.Minute)
	if diff := cmp.Diff(map[Reason]int{ShardCorrupt: streams, MoveBlocked: streams}, list.Counts); diff != "" {
		t.Errorf("counts (-want +got):\n%s", diff)
	}
	if got, want := len(list.Problems), 1+MaxNamedStreams+MaxPerReason; got != want || got+list.Omitted() != 2*streams {
		t.Errorf("got %d problems and %d omitted, want %d of %d", got, list.Omitted(), want, 2*streams)
	}
	if diff := cmp.Diff([]string{"shard_corrupt broker/a", "shard_corrupt stream/t/n/00000", "shard_corrupt stream/t/n/00001"}, names(list)[:3]); diff != "" {
		t.Errorf("first problems (-want +got):\n%s", diff)
	}
	if cause := list.Problems[1].Cause; len(cause) > maxCauseBytes || !utf8.ValidString(cause) {
		t.Errorf("got a cause of %d bytes, want at most %d of valid UTF-8", len(cause), maxCauseBytes)
	}
	if got := Find(f.Own()).Message(CheckStreams); strings.Count(got, "t/n/") != MaxNamedStreams || !strings.HasSuffix(got, "; and 9990 more") {
		t.Errorf("readiness: got %q, want %d streams and the number of the others", got, MaxNamedStreams)
	}
}

func TestProbesOmitWhatNeedsAToken(t *testing.T) {
	f := healthy()
	p := &f.Brokers[0].Process
	p.Failing = []Task{{"retention", "secret/n/s"}, {"compaction", "secret/n/s"}}
	p.Disk.Full, p.Disk.Error = true, "log of stream secret/n/s"
	p.Shards = []Faults{{Fault: FaultUnserved, Count: 2, Named: []StreamFault{{Stream: "secret/n/s"}}}}
	for _, n := range Find(f.Own()) {
		if strings.Contains(n.Message, "secret") {
			t.Errorf("check %s: got %q, want no stream", n.Check, n.Message)
		}
	}
}

func TestReferenceHasEveryReason(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/problems.md")
	if err != nil {
		t.Fatal(err)
	}
	var got, want []string
	section := ""
	for line := range strings.Lines(string(page)) {
		if title, ok := strings.CutPrefix(strings.TrimSpace(line), "## "); ok {
			section = strings.ToLower(title)
		}
		if reason, ok := strings.CutPrefix(strings.TrimSpace(line), "### "); ok {
			got = append(got, section+" "+reason)
		}
	}
	for _, r := range Reasons() {
		want = append(want, fmt.Sprint(r.Severity(), " ", r))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("headings of problems.md (-want +got):\n%s", diff)
	}
}

func TestLateRenewalOnKubernetesIsNotReported(t *testing.T) {
	for left, want := range map[time.Duration]int{15 * day: 0, 5 * day: 0, 4 * day: 1} {
		f := healthy()
		f.Platform = Kubernetes
		f.Brokers[0].Process.Certificates[0] = Certificate{Use: PeerCertificate, NotBefore: now.Add(left - 90*day), NotAfter: now.Add(left)}
		if got := lasting(f, 0).Counts[CertificateExpiring]; got != want {
			t.Errorf("%v of 90 days left: got %d problems, want %d", left, got, want)
		}
	}
}

func TestRepairProgressChangesOnlyTheCause(t *testing.T) {
	f := healthy()
	f.kill(1)
	want := lasting(f, 0).Problems[0]
	for _, r := range []Repair{{Starts: now}, {Running: true}, {Done: true}} {
		f.Brokers[1].Repair = r
		if got := lasting(f, 0).Problems[0]; got.Remedy != want.Remedy || got.Cause == want.Cause {
			t.Errorf("broker_down with %+v: got %+v, want another cause and the remedy %q", r, got, want.Remedy)
		}
	}
}

func TestCopyToANewBrokerIsNotReported(t *testing.T) {
	f := healthy()
	f.Brokers = append(f.Brokers, Broker{Node: "d", Up: true, Process: Process{Ready: true}})
	f.Groups[0].Members = append(f.Groups[0].Members, Member{Node: "d", Up: true, Restoring: true})
	for d, want := range map[time.Duration]string{59 * time.Minute: "", time.Hour: "replica_lagging broker/d"} {
		if got := strings.Join(names(lasting(f, d)), ", "); got != want {
			t.Errorf("problems after copying for %v: got %q, want %q", d, got, want)
		}
	}
}

func TestClusterThatIsTooSmallIsUnderReplicated(t *testing.T) {
	for replicas, want := range map[int][]string{3: nil, 5: {"under_replicated cluster"}} {
		f := healthy()
		f.Replicas = replicas
		if got := names(lasting(f, time.Hour)); !slices.Equal(got, want) {
			t.Errorf("find the problems of 3 brokers with the factor %d: got %q, want %q", replicas, got, want)
		}
	}
}

// A drain waits for the shards of a broker that is down, and a removal without --force refuses them.
func TestRemedyRemovesADeadOwnerByForce(t *testing.T) {
	f := healthy()
	f.kill(1)
	f.Brokers[1].Shards = 3
	problems := lasting(f, time.Hour).Problems
	for _, reason := range []Reason{BrokerDown, ShardUnavailable} {
		i := slices.IndexFunc(problems, func(p Problem) bool { return p.Reason == reason })
		for _, want := range []string{"drain b --no-wait", "remove b --force"} {
			if i < 0 || !strings.Contains(problems[i].Remedy, want) {
				t.Errorf("remedy of %s: got %+v, want %q", reason, problems, want)
			}
		}
	}
}

func TestReplicasAreBehindOnlyIfALeaderReportsIt(t *testing.T) {
	// The leader reports itself as caught up, so without its report no member is.
	election := func(leader string, down ...int) *Facts {
		f := healthy()
		f.Groups[0].Leader = leader
		for i := range f.Groups[0].Members {
			f.Groups[0].Members[i].CaughtUp = false
		}
		for _, i := range down {
			f.kill(i)
		}
		return f
	}
	lagging := healthy()
	lagging.Groups[0].Members[1].CaughtUp = false
	for name, c := range map[string]struct {
		facts *Facts
		want  []string
	}{
		"the followers still name a dead leader": {election("b", 1), []string{
			"no leader has reported which replicas are in sync: b is down",
		}},
		"the new leader has not reported yet": {election("c"), []string{
			"no leader has reported which replicas are in sync",
		}},
		"no leader": {election("", 1), []string{
			"a knows no leader although a majority is up; the group's Quorum shards are unavailable",
		}},
		"no majority": {election("", 1, 2), []string{
			"1 of 3 voters work as seen from a, and 2 are required: b is down, c is down; the group's Quorum shards are unavailable",
		}},
		"the leader reports a lagging replica": {lagging, []string{
			"broker b has not caught up in group 1, and is 0 entries behind",
			"2 of 3 replicas are in sync: b is behind",
		}},
	} {
		var got []string
		for _, p := range lasting(c.facts, 10*time.Minute).Problems {
			if p.Object == GroupObject(1) || p.Reason == ReplicaLagging {
				got = append(got, p.Cause)
			}
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: causes (-want +got):\n%s", name, diff)
		}
	}
}
