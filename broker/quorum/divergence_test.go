package quorum

import (
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"felix.dev/felix/broker/internal/base/lineage"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/internal/testkit"
)

// volumes are the disks of three servers at a backup, and after the entry "lost" was applied.
type volumes struct{ backup, latest []*faultfs.FS }

func (c *cluster) images() (disks []*faultfs.FS) {
	for _, h := range c.hosts {
		disks = append(disks, h.disk.CrashImage(faultfs.Keep, 1))
	}
	return disks
}

func noTrailingLog(cfg *NodeConfig) { cfg.TrailingBytes = 1 }

func (c *cluster) compact(hosts ...*host) {
	for _, h := range hosts {
		testkit.Eventually(c.t, "a snapshot", func() bool { return h.group.Snapshot(c.t.Context()) == nil })
	}
}

// recordVolumes copies the disks of running servers, as a process crash would leave them.
func recordVolumes(t *testing.T, elections int, compact bool) (v volumes) {
	c := newCluster(t, 3, noTrailingLog)
	c.put("before")
	c.settled()
	v.backup = c.images()
	for range elections {
		testkit.Eventually(t, "a leadership transfer", func() bool { return c.put("lost").group.Transfer(t.Context(), Server{}) == nil })
	}
	c.put("lost")
	c.settled()
	if compact {
		c.compact(c.hosts...)
	}
	for _, h := range c.hosts {
		testkit.Eventually(t, "the commit file", func() bool { return h.group.commitFile.written.Load() == h.group.commitFile.index.Load() })
	}
	v.latest = c.images()
	for _, h := range c.hosts {
		h.stop()
	}
	return v
}

// restore returns a stopped cluster. Bit i of rolledBack selects the backup for server i.
func (v volumes) restore(t *testing.T, rolledBack int) *cluster {
	c := prepare(t, 3, noTrailingLog)
	c.mayDiverge = true
	for i, h := range c.hosts {
		disk := v.latest[i]
		if rolledBack&(1<<i) != 0 {
			disk = v.backup[i]
		}
		h.disk = disk.CrashImage(faultfs.Keep, 1)
	}
	return c
}

// awaitEntry waits until a server has applied an entry, and reopens its group if it has diverged.
func (h *host) awaitEntry(text string) {
	testkit.Eventually(h.c.t, h.name+" to apply "+text, func() bool {
		if h.group.State().Diverged {
			if err := h.group.Close(h.c.t.Context()); err != nil {
				h.c.t.Fatal(err)
			}
			h.join(nil)
		}
		return h.machine.texts()[text] > 0
	})
}

func TestRollbackLeavesOneHistory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, kind := range []struct {
		name      string
		elections int
		compact   bool
	}{{"same term", 0, false}, {"higher term", 3, false}, {"compacted", 3, true}} {
		var v volumes
		testkit.Simulate(t, func(t *testing.T) { v = recordVolumes(t, kind.elections, kind.compact) })
		for rolledBack := range 1 << 3 {
			for _, order := range [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
				t.Run(fmt.Sprintf("%03b %v %s", rolledBack, order, kind.name), func(t *testing.T) {
					t.Parallel()
					testkit.Simulate(t, func(t *testing.T) {
						checkRollback(t, v.restore(t, rolledBack), rolledBack, order, kind.compact)
					})
				})
			}
		}
	}
}

func checkRollback(t *testing.T, c *cluster, rolledBack int, order [3]int, compact bool) {
	first, second, last := c.hosts[order[0]], c.hosts[order[1]], c.hosts[order[2]]
	first.restart()
	second.restart()
	c.put("two servers")
	if compact {
		c.settled(first, second)
		c.compact(first, second)
	}
	last.restart()
	c.put("three servers")
	last.awaitEntry("three servers")
	c.settled()
	majority := 1<<order[0] | 1<<order[1]
	lost := rolledBack&majority == majority
	for i, h := range c.hosts {
		got := h.machine.texts()
		if got["before"] == 0 || got["two servers"] == 0 || got["three servers"] == 0 || (got["lost"] == 0) != lost {
			t.Errorf("%s applied %v", h.name, got)
		}
		if list, want := h.node.Quarantined(), lost && rolledBack&(1<<i) == 0; (len(list) == 1) != want {
			t.Errorf("%s quarantined %v, want a quarantine: %v", h.name, list, want)
		}
		if terms := h.group.history().Terms; len(terms) == 0 || terms[0].Start != 1 {
			t.Errorf("%s has an incomplete history: %v", h.name, terms)
		}
	}
}

// Either history may win when all servers start together.
func TestRollbackWithSimultaneousStart(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		v := recordVolumes(t, 2, false)
		for _, rolledBack := range []int{0b011, 0b101, 0b110} {
			c := v.restore(t, rolledBack)
			for _, h := range c.hosts {
				h.restart()
			}
			c.put("after")
			for _, h := range c.hosts {
				h.awaitEntry("after")
			}
			c.settled()
		}
	})
}

func TestRestoredReplicaDefersToNewerReplica(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := recordVolumes(t, 0, false).restore(t, 0b011)
		c.tune = func(cfg *NodeConfig) { cfg.Timings = Timings{Heartbeat: time.Hour, Election: time.Hour} }
		a, b, newer := c.hosts[0], c.hosts[1], c.hosts[2]
		defers := func(h *host) bool {
			s := h.group.State()
			return h.group.trans.defersElection(raft.ServerID(b.self().String()), encodeVote(s.Term+1, s.Last, s.Term, false))
		}
		a.restart()
		if defers(a) {
			t.Error("deferred to a server that is down")
		}
		newer.start()
		testkit.Eventually(t, "deferral to a starting server", func() bool { return defers(a) })
		newer.join(nil)
		if !defers(a) || defers(newer) {
			t.Error("only the restored replica must defer")
		}
		a.group.openedAt = time.Time{}
		if defers(a) {
			t.Error("the deferral does not expire")
		}
	})
}

// The old leader keeps running, partitioned, while both followers are rolled back.
func TestRunningLeaderDiverges(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.put("before")
		c.settled()
		backup := c.images()
		old := c.put("lost")
		c.settled()
		c.nw.Isolate(old.name)
		for _, h := range c.others(old) {
			h.kill()
			h.disk = backup[slices.Index(c.hosts, h)]
		}
		c.machines = newMachineSet(t)
		for _, h := range c.others(old) {
			h.restart()
		}
		c.put("after", c.others(old)...)
		c.nw.Rejoin(old.name)
		for _, h := range c.hosts {
			h.awaitEntry("after")
			if list := h.node.Quarantined(); h.machine.texts()["lost"] > 0 || (len(list) > 0) != (h == old) {
				t.Errorf("%s applied %v and quarantined %v", h.name, h.machine.texts(), list)
			}
		}
	})
}

// The follower loses power just after an acknowledgement, and then meets only the server
// that was not rolled back, which has the higher term and the longer log.
func TestDivergedCandidateGetsNoVote(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := recordVolumes(t, 4, false).restore(t, 0b011)
		stale := c.hosts[2]
		c.hosts[0].restart()
		c.hosts[1].restart()
		leader := c.put("acknowledged")
		follower := c.others(leader, stale)[0]
		image := follower.disk.CrashImage(faultfs.Drop, 1)
		follower.kill()
		leader.kill()
		follower.disk = image
		follower.restart()
		stale.restart()

		s := stale.group.State()
		var granted bool
		testkit.Eventually(t, "a response to the vote request", func() bool {
			b, err := stale.group.trans.sendVoteRequest(frameVote, follower.group.trans.LocalAddr(), encodeVote(s.Term+100, s.Last, s.Term+99, true))
			granted = b.granted
			return err == nil
		})
		if now := follower.group.State(); granted || now.Term >= s.Term+100 || now.Diverged || !stale.group.State().Unverified {
			t.Fatalf("vote granted: %v\n%s", granted, c)
		}
		leader.restart()
		for _, h := range c.hosts {
			h.awaitEntry("acknowledged")
		}
	})
}

// commandRecorder is a state machine that records what it is asked to quarantine.
type commandRecorder struct {
	Machine

	commands []string
}

func (r *commandRecorder) Quarantine(_ string, _ []byte, commands iter.Seq2[[]byte, error]) error {
	for data, err := range commands {
		if err != nil {
			return err
		}
		r.commands = append(r.commands, string(data))
	}
	return nil
}

func TestQuarantineResumesAfterCrash(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := recordVolumes(t, 0, false).restore(t, 0b011)
		h := c.hosts[2]
		c.hosts[0].restart()
		c.hosts[1].restart()
		c.put("after")
		h.restart()
		testkit.Eventually(t, "divergence", func() bool { return h.group.State().Diverged && c.leader().group.Diverged(h.self()) })
		before := h.group.State()
		for _, h := range c.hosts {
			h.stop()
		}
		diverged := h.disk
		for step, interrupted := 0, true; interrupted; step++ {
			h.disk = diverged.CrashImage(faultfs.Drop, 1)
			h.start()
			h.disk.Inject(faultfs.Fault{Op: faultfs.OpRename, Skip: step, Times: -1, Name: func(name string) bool { return !strings.HasPrefix(name, "/data/wal") }})
			m := &commandRecorder{Machine: c.machines.machine(h.self())}
			_, err := h.node.Open(t.Context(), 1, GroupConfig{Machine: m})
			interrupted = err != nil
			image := h.disk.CrashImage(faultfs.Drop, 1)
			h.stop()
			h.disk = image
			h.start()
			g, err := h.node.Open(t.Context(), 1, GroupConfig{Machine: m})
			if err != nil {
				t.Fatalf("step %d: %v", step, err)
			}
			s, list := g.State(), h.node.Quarantined()
			if s.Last != 0 || s.Term != before.Term || !s.Rebuilding || len(list) != 1 || !slices.Contains(m.commands, "lost") {
				t.Fatalf("step %d: state %+v, quarantined %v with commands %q", step, s, list, m.commands)
			}
			log, _, err := wal.Open(wal.Config{FS: h.disk, Dir: filepath.Join("/data/diverged", list[0].Name(), "wal")})
			if err != nil {
				t.Fatal(err)
			}
			if saved, err := log.Entries(logKey(1)); err != nil || saved.First() != 1 || saved.Last() != before.Last {
				t.Errorf("step %d: the saved log is incomplete: %v", step, err)
			}
			if err := errors.Join(log.Close(), h.node.DeleteQuarantined()); err != nil || len(h.node.Quarantined()) != 0 {
				t.Errorf("step %d: delete: %v, remaining %v", step, err, h.node.Quarantined())
			}
			h.stop()
		}
	})
}

func TestRebuildingSoleVoterDoesNotCommit(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		h := c.put("before")
		before := h.group.State()
		h.stop()
		r := divergenceRecord{Version: divergenceVersion, RebuildTo: before.Last + 1, Saved: true, Cleared: true}
		if err := r.write(h.disk, "/data/quorum/g1"); err != nil {
			t.Fatal(err)
		}
		h.restart()
		testkit.Eventually(t, "two elections", func() bool { s := h.group.State(); return s.Term >= before.Term+2 || s.Commit > 0 })
		if s := h.group.State(); s.Commit > 0 || s.Last != before.Last {
			t.Errorf("state %+v", s)
		}
	})
}

func TestPeriodicCheckFindsDivergence(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, noTrailingLog)
		c.mayDiverge = true
		h := c.others(c.put("before"))[0]
		c.settled()
		c.compact(h)
		h.group.snaps.mu.Lock()
		h.group.snaps.terms[len(h.group.snaps.terms)-1].ID += 2
		h.group.snaps.mu.Unlock()
		c.leader().group.recheckFollowers()
		testkit.Eventually(t, "divergence", func() bool { return h.group.State().Diverged })
	})
}

func TestAdvanceTerm(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		if err := c.put("before").group.AdvanceTerm(t.Context(), 50); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "a leader after term 50", func() bool { return c.leader().group.State().Term > 50 })
	})
}

func TestEmptyStableFile(t *testing.T) {
	for _, otherState := range []bool{false, true} {
		path := filepath.Join(t.TempDir(), stableFile)
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.WriteFile(path+".tmp", []byte("torn"), 0o600)); err != nil {
			t.Fatal(err)
		}
		s, err := testGroup().openState(path, otherState)
		if err == nil {
			err = errors.Join(s.store.Close(), checkBoltFile(path))
		}
		if _, damaged := errors.AsType[*DamagedError](err); damaged != otherState || !otherState && err != nil {
			t.Errorf("other state %v: %v", otherState, err)
		}
	}
}

func TestHistoryFormatsVersion1(t *testing.T) {
	if got := hex.EncodeToString(encodeCommit(7, 3)[4:]); got != "464c5851434d3031"+"0000000000000007"+"0000000000000003" {
		t.Errorf("commit file: %s", got)
	}
	got, err := readDivergence(testNode().cfg.FS, "testdata")
	want := divergenceRecord{Divergence{3, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), "n1", 40}, 1, 25, 0, true, false}
	if err != nil || got != want || got.Name() != "g3-20260102T030405.000Z" {
		t.Errorf("got %+v, %v", got, err)
	}
	head := goldenHead()
	head.Terms = []lineage.Term{{Number: 2, Start: 1, ID: 9}}
	if b, err := encodeSnap(head, nil); err != nil || !strings.Contains(string(b), `"terms":[{"term":2,"start":1,"id":"9"}]`) {
		t.Errorf("snapshot %q, %v", b, err)
	}
}

func FuzzHistoryFields(f *testing.F) {
	f.Add(encodeCommit(7, 3))
	f.Add([]byte("1 0 a b" + formatHistoryOffer(77)))
	f.Fuzz(func(t *testing.T, b []byte) {
		if index, term := decodeCommit(b); index != 0 && !slices.Equal(encodeCommit(index, term), b) {
			t.Errorf("commit %d, term %d encodes differently", index, term)
		}
		if process := parseHistoryOffer(string(b)); parseHistoryOffer(formatHistoryOffer(process)) != process {
			t.Errorf("process %d encodes differently", process)
		}
	})
}
