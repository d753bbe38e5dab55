package registry

import (
	"context"
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/notify"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/metadata"
	"felix.dev/felix/internal/testkit"
)

// fakeStore is the catalog of a cluster, and is always current.
type fakeStore struct {
	metadata.Store
	Cluster

	feed    metadata.Feed
	entries map[catalog.Name]*catalog.Entry
}

func (s *fakeStore) Lookup(name catalog.Name) *catalog.Entry    { return s.entries[name] }
func (s *fakeStore) Changes() ([]catalog.Name, <-chan struct{}) { return s.feed.Changes() }
func (s *fakeStore) SyncCatalog(context.Context) error          { return nil }

// slowBackend takes a minute to configure the stream "slow", and a second for any other stream.
type slowBackend struct {
	backend.Backend
	backend.Stream
}

func (b slowBackend) Open(*catalog.Entry) backend.Stream { return b }
func (slowBackend) Drain(context.Context) error          { return nil }

func (slowBackend) Configure(_ context.Context, e *catalog.Entry) error {
	if time.Sleep(time.Second); e.Spec.Name.Stream == "slow" {
		time.Sleep(time.Minute)
	}
	return nil
}

func TestSyncStreamWaitsOnlyForItsStream(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := &fakeStore{entries: make(map[catalog.Name]*catalog.Entry)}
		r := New(Config{Store: store, Cluster: store, Routes: new(notify.Signal), Backends: map[catalog.Durability]backend.Backend{
			catalog.StreamSpec{}.Durability: slowBackend{},
		}})
		testkit.Must(t, r.Start(t.Context()))
		defer func() { testkit.Must(t, r.Drain(t.Context())) }()
		slow, added := catalog.Name{Stream: "slow"}, catalog.Name{Stream: "added"}
		for _, name := range []catalog.Name{slow, added} {
			e := &catalog.Entry{Spec: catalog.StreamSpec{Name: name}}
			e.Restore.Pending = true // such a stream needs no forwarder
			store.entries[name] = e
		}
		store.feed.Add(slow)
		store.feed.Add(added)

		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		testkit.Must(t, r.SyncStream(ctx, catalog.Name{Stream: "missing"}))
		if err := r.SyncStream(ctx, added); err != nil || r.Get(added) == nil {
			t.Errorf("the added stream is %v, with error %v", r.Get(added), err)
		}
		if err := r.SyncStream(ctx, slow); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the slow stream: %v", err)
		}
	})
}
