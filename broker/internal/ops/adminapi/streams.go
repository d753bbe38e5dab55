package adminapi

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/metadata"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/state/cache"
	"felix.dev/felix/broker/relay"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/rules/defaults"
)

// The response to an update waits up to openWait for the status of shards that are still opening.
const (
	openWait         = 2 * time.Second
	openPollInterval = 20 * time.Millisecond
)

// Streams implements admin.Streams and admin.Subscriptions.
type Streams struct {
	Registry *registry.Registry
	// Capabilities decides which formats a restore may write. It is nil on a relay.
	Capabilities *capability.Gate
	// Now returns the time by which this broker timestamps records. It is nil on a relay.
	Now func() time.Time
	// DefaultTailBytes is the size of a tail ring whose stream sets none.
	DefaultTailBytes int64
	// DefaultDurability applies to a new stream or cache that specifies none. If it is empty, Defaults decides.
	DefaultDurability catalog.Durability
	// Defaults returns the release whose defaults apply to a new stream. It may be nil.
	Defaults func(context.Context) defaults.Agreement
	// Peers is nil outside a cluster.
	Peers *Peers
	// Proxy holds local copies of other brokers' shards for proxied subscriptions. It is nil outside a cluster.
	Proxy *relay.Relay
	// Subscribed and Grouped are the results of SelectSubscribed and SelectGrouped.
	Subscribed, Grouped *registry.Selection
	// Loading reports whether the broker is still loading its catalog. It may be nil.
	Loading func() bool
}

// requireCatalog returns a retryable error while the catalog is loading, so that existing streams are not reported
// missing.
func (a Streams) requireCatalog() error {
	if a.Loading != nil && a.Loading() {
		return unavailableError("the broker is starting and has not loaded its streams yet; if that lasts, 'felix cluster status' shows the cause")
	}
	return nil
}

func (a Streams) lookup(name catalog.Name) (*registry.Stream, error) {
	if err := a.requireCatalog(); err != nil {
		return nil, err
	}
	if s := a.Registry.Get(name); s != nil {
		return s, nil
	}
	return nil, metadata.NotFound(name)
}

func (a Streams) fillRemoteStatus(ctx context.Context, streams []admin.Stream) {
	if a.Peers != nil {
		markLost(a.Peers.Cluster.State(), streams)
		a.Peers.fillRemoteStatus(ctx, streams)
	}
}

// view describes a stream, including the shards that other brokers serve.
func (a Streams) view(ctx context.Context, s *registry.Stream) admin.Stream {
	return a.views(ctx, []*registry.Stream{s})[0]
}

// leadersView is like view, but omits the subscriptions of remote followers.
func (a Streams) leadersView(ctx context.Context, s *registry.Stream) admin.Stream {
	out := []admin.Stream{a.streamView(s)}
	a.fillRemoteStatus(ctx, out)
	return out[0]
}

// Stream returns one stream with the status of its shards, including those that other brokers serve.
func (a Streams) Stream(ctx context.Context, name admin.Name) (admin.Stream, error) {
	v, err := a.lookup(name.CatalogName())
	if err != nil {
		return admin.Stream{}, err
	}
	return a.view(ctx, v), nil
}

// Streams returns all streams with the status of their shards, including those that other brokers serve.
func (a Streams) Streams(ctx context.Context) ([]admin.Stream, error) {
	if err := a.requireCatalog(); err != nil {
		return nil, err
	}
	return a.views(ctx, a.Registry.List()), nil
}

// StreamNames returns, in order, the names of the streams or of the caches that follow after. With DescribeStreams, it lets
// package admin build one page of a list without describing every stream.
func (a Streams) StreamNames(caches bool, after catalog.Name) (iter.Seq[catalog.Name], error) {
	return a.Registry.Names(caches, after), a.requireCatalog()
}

// DescribeStreams is like Streams for the given names. It omits those that do not exist.
func (a Streams) DescribeStreams(ctx context.Context, names []admin.Name) []admin.Stream {
	return a.views(ctx, a.existing(names))
}

// existing returns the streams that have one of the names.
func (a Streams) existing(names []admin.Name) (streams []*registry.Stream) {
	for _, name := range names {
		if s := a.Registry.Get(name.CatalogName()); s != nil {
			streams = append(streams, s)
		}
	}
	return streams
}

func (a Streams) views(ctx context.Context, streams []*registry.Stream) []admin.Stream {
	out := make([]admin.Stream, 0, len(streams))
	for _, s := range streams {
		out = append(out, a.streamView(s))
	}
	a.fillRemoteStatus(ctx, out)
	a.addFollowerCounts(ctx, out)
	return out
}

// CreateStream creates a stream. Repeating a request succeeds, but the boolean result is then false.
func (a Streams) CreateStream(ctx context.Context, spec admin.StreamSpec, requestID string) (admin.Stream, bool, error) {
	policy := a.creationPolicy(ctx, spec.CatalogName())
	filled := policy.fill(spec)
	s, err := filled.CatalogSpec()
	if err != nil {
		return admin.Stream{}, false, err
	}
	if spec.Durability == "" && s.Durability == catalog.Quorum && s.Fsync != (catalog.Fsync{}) {
		return admin.Stream{}, false, fatalError(admin.CodeInvalidRequest,
			"the durability defaults to Quorum, which always syncs before it acknowledges: omit the fsync settings, or specify durability Durable")
	}
	v, created, err := a.Registry.Create(ctx, spec.Owner.CatalogOwner(), s, requestID)
	if err != nil {
		return admin.Stream{}, false, adminError(err)
	}
	if created {
		out := a.streamView(v)
		out.Warnings = slices.Concat(
			a.sharedRecordsWarnings(&v.Entry.Spec), a.replicationWarnings(&v.Entry.Spec, spec.Durability == ""), policy.warnings(spec),
		)
		return out, true, nil
	}
	return a.view(ctx, v), false, nil
}

// UpdateStream changes a stream's settings. It rejects adding shards while any shard stores commit state.
func (a Streams) UpdateStream(ctx context.Context, name admin.Name, change admin.StreamChange) (admin.Stream, error) {
	if err := a.requireCatalog(); err != nil {
		return admin.Stream{}, err
	}
	before := a.Registry.Stored(name.CatalogName())
	v, err := a.update(ctx, name.CatalogName(), change.CatalogChange())
	if err != nil {
		return admin.Stream{}, adminError(err)
	}
	out := a.updatedView(ctx, v)
	out.Warnings = append(a.abandonedShardWarnings(before, v.Entry), a.evictionWarnings(ctx, before, v.Entry)...)
	return out, nil
}

// updatedView is like view, but waits up to openWait for other brokers to open added shards or elect their leaders.
func (a Streams) updatedView(ctx context.Context, s *registry.Stream) admin.Stream {
	for deadline := time.Now().Add(openWait); ; {
		out := a.view(ctx, s)
		if !slices.ContainsFunc(out.Shards, func(k admin.Shard) bool { return k.Reason == reasonNotReported && k.Detail == "" }) ||
			time.Now().After(deadline) {
			return out
		}
		select {
		case <-time.After(openPollInterval):
		case <-ctx.Done():
			return out
		}
	}
}

// DeleteStream removes a stream and its records.
func (a Streams) DeleteStream(ctx context.Context, name admin.Name) error {
	return a.DeleteStreamIf(ctx, name, admin.StreamCondition{})
}

// DeleteStreamIf removes a stream and its records only if the stream satisfies the given admin.StreamCondition.
func (a Streams) DeleteStreamIf(ctx context.Context, name admin.Name, only admin.StreamCondition) error {
	if err := a.requireCatalog(); err != nil {
		return err
	}
	err := a.delete(ctx, name.CatalogName(), only.CatalogCondition())
	if e, ok := errors.AsType[*stream.Error](err); ok && e.Reason == stream.ReasonOwnerUnavailable {
		return pendingError("%s", e.Message)
	}
	return adminError(err)
}

func (a Streams) delete(ctx context.Context, name catalog.Name, only catalog.Condition) error {
	if e := a.Registry.Stored(name); e != nil && only.Holds(e) == nil {
		a.logAbandonedShards(e, "deletion")
	}
	return a.Registry.Delete(ctx, name, only)
}

// streamView describes a stream from the state of this broker alone.
func (a Streams) streamView(s *registry.Stream) admin.Stream {
	e := s.Entry
	out := admin.Stream{Spec: admin.SpecOf(e.Spec), Incarnation: e.Incarnation, CreatedAt: e.CreatedAt, Shards: make([]admin.Shard, e.Spec.Shards)}
	out.Spec.Owner, out.Restore = admin.Owner(e.Owner), admin.Restore(e.Restore)
	out.ShardHistory, out.ShardMaxBytes = e.ShardHistory, e.Spec.ShardBytes
	out.PendingShards, out.Routed, out.UnroutedCause = e.Epochs.PendingShards(), e.Epochs.Routed, e.UnroutedCause()
	out.Mirror, out.Version, out.EndedEpochs = admin.Mirror(e.Mirror), e.Version, e.Epochs.Ended
	describePlacement(&out, e)
	if tails := e.Epochs.RoutedTails; tails != nil {
		out.RoutedTails = *tails
	}
	if e.Spec.Durability == catalog.Postgres {
		out.FirstOffset = e.FirstOffsets[0]
	}
	for i := range out.Shards {
		k, st := &out.Shards[i], s.Status(i)
		k.Shard = uint32(i)
		if i < len(e.Places) {
			k.SetPlace(e.Places[i])
			k.Leader = st.Leader
		}
		describeShard(k, &st)
		if (st.Shard == nil || e.Restore.Pending) && k.Error == "" && s.Rejection != nil {
			k.Error = s.Rejection.Message
		}
		if a.Peers != nil {
			a.Peers.markUnknown(k, st.Shard != nil)
		}
	}
	return out
}

func describeShard(k *admin.Shard, st *backend.Status) {
	if s := st.Shard; s != nil {
		info := s.Info()
		k.OldestOffset, k.NextOffset = info.Oldest, info.Mark
		k.GapOffsets = info.Mark - min(info.Oldest, info.Mark) - s.Between(info.Oldest, info.Mark)
		k.LogBytes, k.TailBytes, k.Subscriptions = info.LogBytes, info.TailBytes, info.Subscriptions
		k.TailRecordBytes = info.TailRecordBytes
		if s.HasCompressed() {
			k.ExpandedBytes = s.ExpandedBytes()
		}
		k.Compaction = compactionView(s.Cleaning().Status())
		k.KeylessRecords, k.ConfirmedMillisAgo = info.Keyless, confirmedMillisAgo(s)
		k.WriteError, k.PositionsPending = writeError(s), positionsPending(s)
		k.Keys, k.CacheBytes = cache.Usage(s.Tables())
		k.StateBytes = s.StateMemory().Kinds()
		if s.Remote != nil {
			k.LogBytes, k.Note = s.Remote.Bytes(), s.Remote.Note()
		}
	}
	if p := problemOf(st); p != nil {
		k.Error, k.Detail = p.Advice(), p.Err.Error()
	}
}

// writeError returns admin.Shard.WriteError. Shard.Error shows a full disk only after a write to this broker's log has
// failed. An idle stream attempts none, and a leader with space rejects publishes if its followers are full.
func writeError(s *backend.Shard) string {
	if s.CheckCapacity == nil {
		return ""
	}
	switch err := s.CheckCapacity(); {
	case err == nil:
		return ""
	case vfs.IsFull(err):
		return "the disk is full: free space or expand the volume"
	default:
		return err.Error()
	}
}

func problemOf(st *backend.Status) *backend.Problem {
	if st.Shard == nil || st.Problem != nil {
		return st.Problem
	}
	info := st.Shard.Info()
	return st.Shard.Problem(&info)
}
