package fleettest

import (
	"context"

	"felix.dev/felix/broker/admin"
)

// Caches implements fleet.Caches.
func (s *Sim) Caches(_ context.Context, tenant, namespace string) ([]admin.Cache, error) {
	entries, err := s.listEntries(tenant, namespace, true)
	caches := make([]admin.Cache, len(entries))
	for i := range entries {
		caches[i] = admin.CacheOf(entries[i])
	}
	return caches, err
}

// CreateCache implements fleet.Caches.
func (s *Sim) CreateCache(ctx context.Context, spec admin.CacheSpec, requestID string) (admin.Cache, bool, error) {
	entry, created, err := s.CreateStream(ctx, spec.Entry(), requestID)
	return admin.CacheOf(entry), created, err
}

// UpdateCache implements fleet.Caches.
func (s *Sim) UpdateCache(ctx context.Context, name admin.CacheName, c admin.CacheChange) (admin.Cache, error) {
	entry, err := s.UpdateStream(ctx, name.EntryName(), c.Entry())
	return admin.CacheOf(entry), err
}

// DeleteCache implements fleet.Caches.
func (s *Sim) DeleteCache(ctx context.Context, name admin.CacheName, only admin.StreamCondition) error {
	return s.DeleteStreamIf(ctx, name.EntryName(), only)
}
