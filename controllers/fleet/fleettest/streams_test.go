package fleettest

import (
	"errors"
	"testing"

	"felix.dev/felix/broker/admin"
)

func TestStreamChangesRequireOwner(t *testing.T) {
	s := started(t, 3)
	name := admin.Name{Tenant: "team", Namespace: "default", Stream: "orders"}
	mine := admin.Owner{Namespace: "team", Name: "orders", UID: "1"}
	spec := admin.StreamSpec{Name: name, Shards: 2, Durability: "Quorum", Owner: mine}
	made, created, err := s.CreateStream(t.Context(), spec, "r")
	if err != nil || !created || len(made.Shards) != 2 || made.Shards[0].Leader == "" || len(made.Shards[0].InSync) != 3 {
		t.Fatalf("got %+v, %v, %v", made, created, err)
	}
	if again, created, err := s.CreateStream(t.Context(), spec, "r"); err != nil || created || again.Incarnation != made.Incarnation {
		t.Errorf("again: got %+v, %v, %v", again, created, err)
	}
	other := spec
	other.Owner.UID = "2"
	if _, _, err := s.CreateStream(t.Context(), other, "r"); !errors.Is(err, &admin.Error{Code: admin.CodeAlreadyExists}) {
		t.Errorf("another's: got %v", err)
	}
	nobodys := admin.StreamCondition{Owner: &admin.Owner{}}
	if _, err := s.UpdateStream(t.Context(), name, admin.StreamChange{Owner: &other.Owner, If: nobodys}); !errors.Is(err, &admin.Error{Code: admin.CodeConflict}) {
		t.Errorf("taken from its owner: got %v", err)
	}
	if _, err := s.UpdateStream(t.Context(), name, admin.StreamChange{Shards: new(uint32(1))}); err == nil {
		t.Error("shards shrank")
	}
	if err := s.DeleteStreamIf(t.Context(), name, admin.StreamCondition{Owner: &other.Owner}); !errors.Is(err, &admin.Error{Code: admin.CodeConflict}) {
		t.Errorf("deleted by another: got %v", err)
	}
	if err := s.DeleteStreamIf(t.Context(), name, admin.StreamCondition{Owner: &mine}); err != nil {
		t.Error(err)
	}
	if _, err := s.Stream(t.Context(), name); !errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
		t.Errorf("got %v", err)
	}
}

func TestStreamChangesCheckMirrorEpoch(t *testing.T) {
	s := started(t, 3)
	name := admin.Name{Tenant: "team", Namespace: "default", Stream: "orders"}
	if _, err := s.Make(admin.StreamSpec{Name: name, Shards: 1}); err != nil {
		t.Fatal(err)
	}
	conflict, other := &admin.Error{Code: admin.CodeConflict}, admin.StreamCondition{MirrorEpoch: new(uint64(1))}
	if _, err := s.UpdateStream(t.Context(), name, admin.StreamChange{Shards: new(uint32(2)), If: other}); !errors.Is(err, conflict) {
		t.Errorf("update with another epoch: got %v, want a conflict", err)
	}
	if err := s.DeleteStreamIf(t.Context(), name, other); !errors.Is(err, conflict) {
		t.Errorf("delete with another epoch: got %v, want a conflict", err)
	}
	if err := s.DeleteStreamIf(t.Context(), name, admin.StreamCondition{MirrorEpoch: new(uint64(0))}); err != nil {
		t.Errorf("delete with the stream's epoch: got %v, want no error", err)
	}
}

func TestDrainMovesUnreplicatedShards(t *testing.T) {
	s := started(t, 3)
	name := admin.Name{Tenant: "team", Namespace: "default", Stream: "logs"}
	if _, err := s.Make(admin.StreamSpec{Name: name, Shards: 3}); err != nil {
		t.Fatal(err)
	}
	s.Publish(name, 2, 10, 1000)
	if b := brokerOf(t, s, "metrics-2"); b.Shards != 1 {
		t.Fatalf("got %+v", b)
	}
	if err := s.DrainBroker(t.Context(), "metrics-2", "r"); err != nil {
		t.Fatal(err)
	}
	s.Step()
	got, ok := s.Made(name)
	if b := brokerOf(t, s, "metrics-2"); b.Shards != 0 || !ok || got.Shards[2].NextOffset != 10 || got.Shards[2].LogBytes != 1000 {
		t.Errorf("got %+v, %+v", b, got)
	}
	s.Drop(name)
	if all, err := s.Streams(t.Context(), "", ""); err != nil || len(all) != 0 {
		t.Errorf("got %+v, %v", all, err)
	}
}

func TestStreamChangesCheckCompaction(t *testing.T) {
	s := started(t, 3)
	name := admin.Name{Tenant: "team", Namespace: "default", Stream: "orders"}
	enabled := admin.Compaction{Enabled: true}
	if _, err := s.Make(admin.StreamSpec{Name: name, Shards: 1, Durability: "Quorum", Compaction: enabled}); err != nil {
		t.Fatal(err)
	}
	conflict, outdated := &admin.Error{Code: admin.CodeConflict}, admin.StreamCondition{Compaction: &admin.Compaction{}}
	if _, err := s.UpdateStream(t.Context(), name, admin.StreamChange{TailBytes: new(int64(16 << 20)), If: outdated}); !errors.Is(err, conflict) {
		t.Errorf("update with outdated settings: got %v, want a conflict", err)
	}
	if err := s.DeleteStreamIf(t.Context(), name, outdated); !errors.Is(err, conflict) {
		t.Errorf("delete with outdated settings: got %v, want a conflict", err)
	}
	if err := s.DeleteStreamIf(t.Context(), name, admin.StreamCondition{Compaction: &enabled}); err != nil {
		t.Errorf("delete with the stream's settings, without their defaults: got %v, want no error", err)
	}
}
