package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// heldEntry is an entry that both followers have stored while the leader's write is blocked.
type heldEntry struct {
	leader   *host
	text     string
	proposal *Proposal
	release  func()
}

// holdEntry retries, because only a pipeline that is idle at that moment sends ahead.
func holdEntry(c *cluster) (e heldEntry) {
	c.t.Helper()
	attempt := 0
	testkit.Eventually(c.t, "the followers to store an entry before the leader", func() bool {
		attempt++
		e.leader, e.text = c.put("before"), fmt.Sprint("held ", attempt)
		c.settled()
		index := e.leader.group.State().Last + 1
		_, e.release = e.leader.disk.Hold(faultfs.OpWrite, inWAL)
		e.proposal = e.leader.group.Propose([]byte(e.text))
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		defer cancel()
		err := testkit.Poll(ctx, time.Millisecond, func(context.Context) error {
			if slices.ContainsFunc(c.others(e.leader), func(h *host) bool { return h.group.State().Last < index }) {
				return ErrBehind
			}
			return nil
		})
		if err != nil {
			e.release()
		}
		return err == nil
	})
	c.t.Cleanup(e.release)
	return e
}

func (e heldEntry) expectAppliedOnce(c *cluster) {
	c.t.Helper()
	c.put("after")
	c.settled()
	if n := e.leader.machine.texts()[e.text]; n != 1 {
		c.t.Errorf("the entry was applied %d times", n)
	}
}

func TestEntrySentAheadCommitsAfterLeaderWrite(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, disableFailover)
		e := holdEntry(c)
		for _, h := range c.hosts {
			if s := h.group.State(); s.Commit > e.leader.group.State().Last || h.machine.texts()[e.text] != 0 {
				t.Errorf("%s committed before the leader's write: %+v", h.name, s)
			}
		}
		e.release()
		if _, err := e.proposal.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		e.expectAppliedOnce(c)
	})
}

func TestLeaderLosesEntrySentAhead(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, disableFailover)
		e := holdEntry(c)
		image := e.leader.disk.CrashImage(faultfs.Drop, 1)
		c.nw.Isolate(e.leader.name)
		e.release()
		e.leader.kill()
		e.leader.disk = image
		e.leader.restart()
		e.expectAppliedOnce(c)
	})
}

func TestFullDiskAfterSendingAheadIsUnknownOutcome(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, disableFailover)
		e := holdEntry(c)
		e.leader.disk.Inject(faultfs.Fault{Op: faultfs.OpWrite, Name: inWAL, Err: syscall.ENOSPC})
		e.release()
		if _, err := e.proposal.Wait(t.Context()); !errors.Is(err, ErrOutcomeUnknown) || errors.Is(err, ErrStuck) {
			t.Errorf("got %v, want only ErrOutcomeUnknown", err)
		}
		if stuck := e.leader.group.State().Stuck; errors.Is(stuck, ErrOutcomeUnknown) {
			t.Errorf("later proposals would be rejected with %v", stuck)
		}
		e.expectAppliedOnce(c)
	})
}

func TestFullDiskWithoutFollowersRejectsEntry(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		leader := newCluster(t, 1, nil).put("before")
		leader.disk.Inject(faultfs.Fault{Op: faultfs.OpWrite, Name: inWAL, Err: syscall.ENOSPC})
		if _, err := leader.group.Propose([]byte("rejected")).Wait(t.Context()); !errors.Is(err, ErrStuck) || errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("got %v, want only ErrStuck", err)
		}
	})
}

func TestRequestSentAheadIsReusedOnlyForSameEntries(t *testing.T) {
	for name, tt := range map[string]struct {
		prev              uint64
		entries           int
		reused, cancelled bool
	}{
		"same":        {prev: 4, entries: 2, reused: true},
		"commit only": {prev: 4},
		"fewer":       {prev: 4, entries: 1, cancelled: true},
		"more":        {prev: 4, entries: 3, cancelled: true},
		"earlier":     {prev: 3, entries: 3, cancelled: true},
	} {
		cancelled := false
		p := &pipeline{sentAhead: &sentAhead{prev: 4, last: 6, sent: pendingAppend{cancel: func() { cancelled = true }}}}
		args := &raft.AppendEntriesRequest{PrevLogEntry: tt.prev}
		for i := range uint64(tt.entries) {
			args.Entries = append(args.Entries, &raft.Log{Index: tt.prev + 1 + i})
		}
		reused := p.takeSentAhead(args) != nil
		if kept := p.sentAhead != nil; reused != tt.reused || cancelled != tt.cancelled || kept == (reused || cancelled) {
			t.Errorf("%s: reused %v, cancelled %v, kept %v", name, reused, cancelled, kept)
		}
	}
}

func TestFollowerAppliesWhileItStoresLaterEntries(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, disableFailover)
		e := holdEntry(c)
		e.leader.group.announcer.leading.Store(false) // only the next entry carries the commit index
		follower := c.others(e.leader)[0]
		_, release := follower.disk.Hold(faultfs.OpWrite, inWAL)
		defer release()
		e.release()
		_, err := e.proposal.Wait(t.Context())
		testkit.Must(t, err)
		// Otherwise raft could send both entries in one request, which cannot commit the first one ahead.
		trans, committed := e.leader.group.trans, e.leader.group.State().Commit
		testkit.Eventually(t, "raft to replicate the entry to every follower", func() bool {
			trans.mu.Lock()
			pipelines := slices.Clone(trans.pipelines)
			trans.mu.Unlock()
			return !slices.ContainsFunc(pipelines, func(p *pipeline) bool {
				p.mu.Lock()
				defer p.mu.Unlock()
				return p.next.PrevLogEntry < committed
			})
		})
		e.leader.group.Propose([]byte("later"))
		testkit.Eventually(t, "the follower to apply the committed entry", func() bool { return follower.machine.texts()[e.text] == 1 })
	})
}

// raft still reports a conflicting entry as its last one if it could not store the replacement. A later leader may have
// that entry and commit it.
func TestDeletedLastEntryIsReplicatedAgain(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, disableFailover)
		e := holdEntry(c)
		follower := c.others(e.leader)[0]
		last := follower.group.State().Last
		testkit.Must(t, follower.group.log.DeleteRange(last, last))
		e.release()
		_, err := e.proposal.Wait(t.Context())
		testkit.Must(t, err)
		c.put("after")
		testkit.Eventually(t, "the follower to apply the next entry", func() bool { return follower.machine.texts()["after"] > 0 })
		if n := follower.machine.texts()[e.text]; n != 1 {
			t.Errorf("the follower applied the entry %d times", n)
		}
	})
}
