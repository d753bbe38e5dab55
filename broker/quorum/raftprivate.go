package quorum

import (
	"fmt"
	"log/slog"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// testedRaftVersion is the version of hashicorp/raft in go.mod.
const testedRaftVersion = "v1.8.0"

// unsupportedRaft returns the error for a hashicorp/raft whose private fields differ from those that this package
// writes. An application that embeds the broker can select such a version.
func unsupportedRaft(difference string) error {
	return fmt.Errorf("quorum: unsupported version of github.com/hashicorp/raft: %s; select %s in the application's go.mod",
		difference, testedRaftVersion)
}

// privateConfig returns the field that holds the configuration of r, which is a pointer to a raft.Raft.
func privateConfig(r any) (*atomic.Value, error) {
	field := reflect.ValueOf(r).Elem().FieldByName("conf")
	if !field.IsValid() || field.Type() != reflect.TypeFor[atomic.Value]() {
		return nil, unsupportedRaft("Raft has no field conf of type atomic.Value")
	}
	return (*atomic.Value)(field.Addr().UnsafePointer()), nil
}

// checkPrivateConfig verifies that storeTimeouts works for r, which is a pointer to a raft.Raft. The reported callback
// returns the heartbeat timeout that r uses.
func checkPrivateConfig(r any, reported func() time.Duration) error {
	conf, err := privateConfig(r)
	if err != nil {
		return err
	}
	c, ok := conf.Load().(raft.Config)
	if !ok {
		return unsupportedRaft(fmt.Sprintf("Raft.conf holds %T instead of raft.Config", conf.Load()))
	}
	c.HeartbeatTimeout++
	conf.Store(c)
	if reported() != c.HeartbeatTimeout {
		return unsupportedRaft("Raft ignores changes to its field conf")
	}
	return nil
}

// checkShutdownCh verifies that setShutdownCh works for a pending future.
func checkShutdownCh(f raft.Future) error {
	if !shutdownChOf(f).IsValid() {
		return unsupportedRaft("its futures have no field ShutdownCh of type chan struct{}")
	}
	return nil
}

// checkRaftLibrary tries the private fields on an empty Raft server in memory. A broker that is joining a cluster has no
// group yet, and must fail before it becomes a member.
func checkRaftLibrary() error {
	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.NoLegacyTelemetry = "check", &raftLog{log: slog.New(slog.DiscardHandler)}, true
	store := raft.NewInmemStore()
	_, trans := raft.NewInmemTransport("check")
	r, err := raft.NewRaft(c, nil, store, store, raft.NewDiscardSnapshotStore(), trans)
	if err != nil {
		return fmt.Errorf("quorum: check the Raft library: %w", err)
	}
	defer func() { _ = r.Shutdown().Error() }() // always nil
	if err := checkPrivateConfig(r, func() time.Duration { return r.ReloadableConfig().HeartbeatTimeout }); err != nil {
		return err
	}
	return checkShutdownCh(r.Barrier(0))
}

// storeTimeouts replaces timeouts in raft's private configuration, which raft loads atomically for each use. Its API
// cannot change the lease, or set it above the heartbeat timeout. raft serves no reads under the lease, so a longer
// lease is safe. Calls must not overlap with each other or with ReloadConfig.
func storeTimeouts(r *raft.Raft, timeouts raftTimeouts, lease time.Duration) {
	conf, _ := privateConfig(r) // checkRaftLibrary has verified the field and its content
	c, _ := conf.Load().(raft.Config)
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = timeouts.heartbeat, timeouts.election, lease
	conf.Store(c)
}

// shutdownChOf returns the ShutdownCh field of f. It returns the zero Value if there is none, as in an error future, which
// is already complete.
func shutdownChOf(f raft.Future) reflect.Value {
	v := reflect.ValueOf(f)
	if v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct {
		return reflect.Value{}
	}
	field := v.Elem().FieldByName("ShutdownCh")
	if !field.CanSet() || field.Type() != reflect.TypeFor[chan struct{}]() {
		return reflect.Value{}
	}
	return field
}

func setShutdownCh(f raft.Future, ended chan struct{}) {
	if field := shutdownChOf(f); field.IsValid() {
		field.Set(reflect.ValueOf(ended))
	}
}
