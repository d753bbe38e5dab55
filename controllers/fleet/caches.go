package fleet

import (
	"context"
	"errors"

	"felix.dev/felix/broker/admin"
)

// Caches is implemented by a Cluster that can manage caches.
type Caches interface {
	Caches(ctx context.Context, tenant, namespace string) ([]admin.Cache, error)
	CreateCache(ctx context.Context, spec admin.CacheSpec, requestID string) (c admin.Cache, created bool, err error)
	UpdateCache(ctx context.Context, name admin.CacheName, change admin.CacheChange) (admin.Cache, error)
	DeleteCache(ctx context.Context, name admin.CacheName, only admin.StreamCondition) error
}

var _, _ Caches = (*clusterClient)(nil), (*admin.Client)(nil)

func (c *clusterClient) Caches(ctx context.Context, tenant, namespace string) (caches []admin.Cache, err error) {
	err = c.forLists().read(ctx, func(ctx context.Context, a *admin.Client) error {
		caches, err = a.Caches(ctx, tenant, namespace)
		return err
	})
	return caches, err
}

// cacheReader is implemented by a Caches that can read one cache. Other packages implement Caches without it.
type cacheReader interface {
	Cache(ctx context.Context, name admin.CacheName) (admin.Cache, error)
}

var _, _ cacheReader = (*clusterClient)(nil), (*admin.Client)(nil)

func (c *clusterClient) Cache(ctx context.Context, name admin.CacheName) (cache admin.Cache, err error) {
	err = c.read(ctx, func(ctx context.Context, a *admin.Client) error {
		cache, err = a.Cache(ctx, name)
		return err
	})
	return cache, err
}

func (c *clusterClient) CreateCache(ctx context.Context, spec admin.CacheSpec, requestID string) (cache admin.Cache, created bool, err error) {
	err = c.mutate(ctx, func(ctx context.Context, a *admin.Client) error {
		cache, created, err = a.CreateCache(ctx, spec, requestID)
		return err
	})
	return cache, created, err
}

func (c *clusterClient) UpdateCache(ctx context.Context, name admin.CacheName, change admin.CacheChange) (cache admin.Cache, err error) {
	err = c.mutate(ctx, func(ctx context.Context, a *admin.Client) error {
		cache, err = a.UpdateCache(ctx, name, change)
		return err
	})
	return cache, err
}

func (c *clusterClient) DeleteCache(ctx context.Context, name admin.CacheName, only admin.StreamCondition) error {
	return c.mutate(ctx, func(ctx context.Context, a *admin.Client) error { return a.DeleteCache(ctx, name, only) })
}

// CacheEntries returns a Cluster whose stream methods operate on the catalog entries of caches instead of streams. It
// fails if c does not implement Caches.
func CacheEntries(c Cluster) (Cluster, error) {
	caches, ok := c.(Caches)
	if !ok {
		return nil, errors.New("fleet: the dialer does not support caches")
	}
	return cacheEntries{c, caches}, nil
}

type cacheEntries struct {
	Cluster

	caches Caches
}

func (e cacheEntries) Streams(ctx context.Context, tenant, namespace string) ([]admin.Stream, error) {
	caches, err := e.caches.Caches(ctx, tenant, namespace)
	entries := make([]admin.Stream, len(caches))
	for i := range caches {
		entries[i] = caches[i].Entry()
	}
	return entries, err
}

func (e cacheEntries) Stream(ctx context.Context, name admin.Name) (admin.Stream, error) {
	if reader, ok := e.caches.(cacheReader); ok {
		c, err := reader.Cache(ctx, name.CacheName())
		return c.Entry(), err
	}
	entries, err := e.Streams(ctx, name.Tenant, name.Namespace)
	if err != nil {
		return admin.Stream{}, err
	}
	for i := range entries {
		if entries[i].Spec.Name == name {
			return entries[i], nil
		}
	}
	return admin.Stream{}, &admin.Error{Code: admin.CodeNotFound, Retry: admin.RetryFatal, Message: "the cache does not exist"}
}

func (e cacheEntries) CreateStream(ctx context.Context, spec admin.StreamSpec, requestID string) (admin.Stream, bool, error) {
	c, created, err := e.caches.CreateCache(ctx, spec.CacheSpec(), requestID)
	return c.Entry(), created, err
}

func (e cacheEntries) UpdateStream(ctx context.Context, name admin.Name, change admin.StreamChange) (admin.Stream, error) {
	c, err := e.caches.UpdateCache(ctx, name.CacheName(), admin.CacheChange{Limits: change.Cache, Owner: change.Owner, If: change.If})
	return c.Entry(), err
}

func (e cacheEntries) DeleteStreamIf(ctx context.Context, name admin.Name, only admin.StreamCondition) error {
	return e.caches.DeleteCache(ctx, name.CacheName(), only)
}
