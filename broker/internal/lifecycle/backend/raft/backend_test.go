package raft

import (
	"testing"

	"felix.dev/felix/broker/replica"
)

// Other brokers' calls arrive while a replica opens, and its Raft methods would dereference a nil group.
func TestReplicaIsHiddenUntilItHasStarted(t *testing.T) {
	b := New(Config{})
	b.groups[1].Store(&group{Group: new(replica.Group)})
	if b.Replica(1) != nil {
		t.Error("Replica before Started: got a replica, want nil")
	}
}
