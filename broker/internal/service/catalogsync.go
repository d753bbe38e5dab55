package service

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// catalogSyncTimeout limits a request's wait for the metadata leader's catalog.
const catalogSyncTimeout = 3 * time.Second

// clusterDirectory is a Directory that can catch up with the metadata leader, first in its catalog and then for a stream.
type clusterDirectory interface {
	SyncCatalog(context.Context) error
	SyncStream(context.Context, catalog.Name) error
}

// isMissing reports whether err means that a stream or shard does not exist.
func isMissing(err error) bool {
	e, ok := errors.AsType[*stream.Error](err)
	return ok && (e.Code == wire.CodeNotFound || e.Reason == wire.ReasonUnknownShard)
}

// catalogIsCurrent waits until this broker's catalog includes every change committed before the call, and reports whether
// it could confirm that.
func (s *Service) catalogIsCurrent(ctx context.Context) bool {
	directory, ok := s.Directory.(clusterDirectory)
	if !ok {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, catalogSyncTimeout)
	defer cancel()
	return s.catalogSyncs.Do(ctx, directory.SyncCatalog) == nil
}

// SyncStream waits until Lookup reflects the metadata leader's entry for a stream, and reports whether it succeeded.
// Outside a cluster it returns true immediately.
func (s *Service) SyncStream(ctx context.Context, t wire.Target) bool {
	directory, ok := s.Directory.(clusterDirectory)
	if !ok {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, catalogSyncTimeout)
	defer cancel()
	return s.catalogIsCurrent(ctx) && directory.SyncStream(ctx, catalog.Name{Tenant: t.Tenant, Namespace: t.Namespace, Stream: t.Name}) == nil
}

// routeWithCurrentCatalog repeats a call that did not find its shard, after this broker has caught up with the catalog.
func (c *Call) routeWithCurrentCatalog(ctx context.Context) (wire.Message, error) {
	if !c.svc.SyncStream(ctx, c.Target) {
		return nil, retryAfter(wire.CodeShardUnavailable, stream.ReasonNotReady, time.Second,
			"this broker does not know the shard, and cannot confirm that its catalog is current")
	}
	return c.routeOnce(ctx)
}
