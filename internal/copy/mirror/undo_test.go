package mirror

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func (r *region) fillDisk() {
	r.Disk().SetFree(0)
	time.Sleep(3 * time.Second) // the broker polls its free space
}

func (r *region) isWritable(name admin.Name) bool {
	r.t.Helper()
	st, err := r.api.Stream(r.t.Context(), name)
	testkit.Must(r.t, err)
	return !st.Mirror.Standby
}

// withInvoices adds a second mirrored stream.
func withInvoices(t *testing.T, test func(t *testing.T, east, west *region)) {
	t.Helper()
	withRegions(t, func(t *testing.T, east, west *region) {
		east.create(admin.StreamSpec{Name: nameOf("invoices")})
		testkit.Must(t, west.mirrorOf(east).Resync(t.Context(), nameOf("invoices")))
		west.copyOnce(east)
		test(t, east, west)
	})
}

func TestSwitchToAFullDiskIsRefused(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		forward := west.follow(east)
		west.awaitRole(true, "")
		west.fillDisk()
		source := east.observed(func(r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/demote") {
				t.Errorf("switch to a full disk: got a demotion, want none")
			}
		})
		_, err := west.mirrorOf(source).run(t.Context(), Runbook.Switch)
		wantFailure(t, "switch to a full disk", err, "the disk is full: free space or expand the volume; "+nothingDemoted)
		forward.await(mirrorstatus.Retrying, "the disk is full")
		plans, err := west.mirrorOf(east).PreviewForce(t.Context(), ordersName)
		if testkit.Must(t, err); !strings.Contains(strings.Join(plans[0].Effects, ";"), "publishes would fail") {
			t.Errorf("preview of a forced promotion: got %q, want a warning about the disk", plans[0].Effects)
		}
		east.publish("d")

		west.Disk().Heal()
		forward.await(mirrorstatus.Copying, "")
		west.mustRun(east, Runbook.Switch, "")
		west.publish("e")
	})
}

func TestQuorumStandbyNeedsAMajorityWithFreeSpace(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3)
		east, nodes := &region{Node: c.AddStandalone("east").Start(), t: t}, c.Members()
		east.api = east.Admin()
		east.create(admin.StreamSpec{Name: ordersName})
		src, err := east.api.Stream(t.Context(), ordersName)
		testkit.Must(t, err)
		src.Spec.Durability = "Quorum"
		_, err = (&Mirror{Source: east.api, Target: nodes[0].Admin()}).createStandby(t.Context(), &src, false)
		testkit.Must(t, err)
		c.AwaitInSync()
		for i, wantRefusal := range []bool{false, true} {
			nodes[i].Disk().SetFree(0)
			time.Sleep(5 * time.Second)
			for _, n := range nodes {
				dst, err := describe(t.Context(), n.Admin(), ordersName)
				testkit.Must(t, err)
				if err := checkCapacity(dst); (err != nil) != wantRefusal {
					t.Errorf("check through %s with %d full disks: got %v, want a refusal: %t", n.Name, i+1, err, wantRefusal)
				}
			}
		}
	})
}

func TestSwitchIsUndoneIfTheDiskFillsMeanwhile(t *testing.T) {
	withInvoices(t, func(t *testing.T, east, west *region) {
		var filled atomic.Bool
		source := east.observed(func(r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/demote") && !filled.Swap(true) {
				west.fillDisk()
			}
		})
		_, err := west.mirrorOf(source).run(t.Context(), Runbook.Switch)
		wantFailure(t, "switch while the disk fills", err, switchUndone)
		east.publish("d")
		if !east.isWritable(nameOf("invoices")) || west.isWritable(nameOf("invoices")) || west.isWritable(ordersName) {
			t.Errorf("roles after the undo: got a stream that is not only writable in east, want none")
		}
		west.Disk().Heal()
		west.copyOnce(east)
		west.mustRun(east, Runbook.Switch, "")
		west.publish("e")
	})
}

func TestInterruptedSwitchLeavesOneWriterOrNamesTheCommand(t *testing.T) {
	testkit.Raced(t)
	withInvoices(t, func(t *testing.T, east, west *region) {
		outcomes := map[string]int{}
		for limit := int64(1); ; limit++ {
			ctx, cancel := context.WithCancel(t.Context())
			var requests atomic.Int64
			count := func(r *http.Request) {
				if r.Method != http.MethodGet && requests.Add(1) == limit {
					cancel()
				}
			}
			_, err := west.observed(count).mirrorOf(east.observed(count)).run(ctx, Runbook.Switch)
			cancel()
			failure, failed := errors.AsType[*SwitchError](err)
			if !failed {
				testkit.Must(t, err)
				break
			}
			outcomes[failure.Outcome]++
			if strings.Contains(strings.ReplaceAll(failure.Outcome, "repeating", "repeat"), "repeat the command") {
				west.mustRun(east, Runbook.Switch, "")
				east, west = west, east
			}
			for _, name := range []admin.Name{ordersName, nameOf("invoices")} {
				if !east.isWritable(name) || west.isWritable(name) {
					t.Fatalf("%s after request %d and %q: got a writer in %s or none in %s, want the opposite", name, limit, err, west.Name, east.Name)
				}
			}
			east.publish("d")
			west.copyOnce(east)
		}
		if outcomes[switchUndone] == 0 || outcomes[nothingDemoted] == 0 {
			t.Errorf("outcomes: got %v, want undone switches and some that had not begun", outcomes)
		}
	})
}

func TestSwitchIsNotUndoneWithoutTheTarget(t *testing.T) {
	withRegions(t, func(t *testing.T, east, west *region) {
		west.copyOnce(east)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		target := west.observed(func(r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/promote") {
				west.Kill()
				cancel()
			}
		})
		_, err := target.mirrorOf(east).run(ctx, Runbook.Switch)
		wantFailure(t, "switch to a lost target", err, incompleteSwitch)
		wantFailure(t, "publish while the target may have been opened", east.tryPublish("x"), "standby")
		west.Start()
		west.mustRun(east, Runbook.Abort, "")
		east.publish("d")
	})
}

func TestPartlyOpenedSwitchIsNotUndone(t *testing.T) {
	a, b := nameOf("a"), nameOf("b")
	standby, promoting, open := admin.Mirror{Peer: "p", Standby: true}, admin.Mirror{Peer: "p", Standby: true, Promoting: true}, admin.Mirror{Peer: "p"}
	for _, c := range []struct {
		a, b admin.Mirror
		want string
	}{
		{standby, standby, ""},
		{promoting, standby, tooLateToUndo + abortTheRest},
		{open, standby, tooLateToUndo + abortTheRest},
		{open, promoting, tooLateToUndo},
		{open, open, allOpened},
	} {
		target := listing{streams: map[admin.Name]*admin.Stream{a: {Mirror: c.a}, b: {Mirror: c.b}}}
		if got := outcomeWithoutUndo(target, []admin.Name{a, b}, []admin.Name{a, b}); got != c.want {
			t.Errorf("outcome for the roles %+v and %+v: got %q, want %q", c.a, c.b, got, c.want)
		}
	}
}

func TestRepeatedSwitchDoesNotUndoHalfOfTheFirst(t *testing.T) {
	withInvoices(t, func(t *testing.T, east, west *region) {
		m := west.mirrorOf(east)
		testkit.Must(t, m.Promote(t.Context(), nameOf("invoices")))
		testkit.Must(t, m.newPromotions(ordersName)[0].advance(t.Context(), demoted))
		west.fillDisk()
		_, err := m.run(t.Context(), Runbook.Switch)
		wantFailure(t, "repeat the switch", err, incompleteSwitch)
		wantFailure(t, "publish to the source", east.tryPublish("x"), "standby")
		_, err = m.run(t.Context(), Runbook.Switch, nameOf("invoices"), ordersName)
		wantFailure(t, "repeat the switch by name", err, abortTheRest)
		west.mustRun(east, Runbook.Abort, "")
		east.publish("d")
	})
}
