package catalog

import (
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/internal/rules/mirrorrole"
	"felix.dev/felix/internal/testkit"
)

func TestRoleReasonsRequireVersion9(t *testing.T) {
	create := createStandby(incarnation(2))
	create.Standby.Incomplete, create.Standby.Resync, create.Standby.SourceCreated = true, true, epoch
	commands := []Command{create, ImportStreams{Graves: []tombstone{{name: name("s"), floors: []uint64{7}, superseded: superseded{incarnation(2), epoch, 1}}}}}
	for _, step := range []*MirrorStep{
		{Action: SetRoleReason, Epoch: 1},
		{Action: AbortSwitch, Epoch: 1},
		{Action: BeginPromotion, Epoch: 2, Force: true, RoleReason: mirrorrole.Drill},
		{Action: Demote, Epoch: 4, Successor: incarnation(2), RoleReason: mirrorrole.Switch},
	} {
		commands = append(commands, UpdateStream{Name: name("s"), Change: Change{Mirror: step}})
	}
	golden(t, "testdata/commands-v9-reasons.jsonl", 9, commands)
	for _, cmd := range commands {
		if got := Requires(cmd); got != capability.RoleReasons {
			t.Errorf("Requires(%+v): got %s, want %s", cmd, got, capability.RoleReasons)
		}
	}
}

func TestStreamDeletedAfterAFailoverIsNotCopiedAgain(t *testing.T) {
	cfg := testConfig(t)
	c := open(t, cfg)
	testkit.Must(t, c.FinalizeNew(9))
	create, other := createStandby(incarnation(2)), createStandby(incarnation(3))
	other.Spec.Name, other.Standby.Incomplete = name("other"), true
	for _, cmd := range []CreateStream{create, other} {
		_, _, err := c.CreateFrom(cmd)
		testkit.Must(t, err)
	}
	for _, tc := range []struct {
		step MirrorStep
		want error
	}{
		{MirrorStep{Action: SetRoleReason, Epoch: 1, RoleReason: mirrorrole.Failover}, ErrConflict},
		{MirrorStep{Action: BeginPromotion, Epoch: 1, Force: true, RoleReason: mirrorrole.Drill}, nil},
		{MirrorStep{Action: AbortSwitch, Epoch: 2}, ErrConflict},
		{MirrorStep{Action: FinishPromotion, Epoch: 2}, nil},
		{MirrorStep{Action: SetRoleReason, Epoch: 3}, ErrConflict},
		{MirrorStep{Action: SetRoleReason, Epoch: 3, RoleReason: mirrorrole.Failover}, nil},
		{MirrorStep{Action: SetRoleReason, Epoch: 3, RoleReason: mirrorrole.Drill}, ErrConflict},
	} {
		if _, err := c.Update(name("s"), Change{Mirror: &tc.step}); !errors.Is(err, tc.want) {
			t.Fatalf("step %+v: got %v, want %v", tc.step, err, tc.want)
		}
	}
	_, err := c.Delete(name("s"), []uint64{7})
	testkit.Must(t, err)
	goldenFile(t, "testdata/catalog-v10-reasons.json", cfg, c)
	recreated, newer := createStandby(incarnation(4)), createStandby(incarnation(5))
	recreated.Standby.SourceCreated, newer.Standby.SourceCreated = epoch.Add(-time.Hour), epoch.Add(time.Hour)
	for _, cmd := range []CreateStream{create, recreated} {
		if _, _, err := c.CreateFrom(cmd); !errors.Is(err, ErrSuperseded) {
			t.Fatalf("copy the source %+v: got %v, want %v", cmd.Standby, err, ErrSuperseded)
		}
	}
	if g := c.State().tombstones.find(name("s").key()).value; g.superseded.rejects(newer.Standby) {
		t.Errorf("copy a source that is newer than the tombstone %+v: got a rejection, want none", g)
	}
	promoted := *create.Standby
	promoted.Turn = 1
	if g := c.State().tombstones.find(name("s").key()).value; g.superseded.rejects(&promoted) {
		t.Errorf("copy a source that has reached the turn of the tombstone %+v: got a rejection, want none", g)
	}
	create.Standby.Resync = true
	_, _, err = c.CreateFrom(create)
	testkit.Must(t, err)
}

func TestRoleConditionsRequireVersion9(t *testing.T) {
	only := Condition{MirrorEpoch: new(uint64(0))}
	commands := []Command{SealStream{Name: name("s"), If: only}, UpdateStream{Name: name("s"), Change: Change{If: only}}}
	golden(t, "testdata/commands-v9-roleconditions.jsonl", 9, commands)
	for _, cmd := range commands {
		if got := Requires(cmd); got != capability.RoleConditions {
			t.Errorf("Requires(%+v): got %s, want %s", cmd, got, capability.RoleConditions)
		}
	}
}
