package registry

import (
	"errors"
	"iter"
	"slices"
	"strconv"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/stream"
)

// Stream is a stream as this broker serves it. It is immutable: a reconcile replaces it.
type Stream struct {
	Entry *catalog.Entry
	// Rejection is the error that clients receive, or nil if the stream is served.
	Rejection *stream.Error

	backend backend.Stream   // nil if the stream has not been reconciled yet
	serving *stream.Stream   // the stream as package service uses it; nil if Rejection is set
	problem *backend.Problem // reason that the whole stream is unavailable, or nil
}

// Status returns a shard's state on this broker, or only the problem if the whole stream is unavailable.
func (s *Stream) Status(shard int) backend.Status {
	if s.backend == nil || s.problem != nil {
		return backend.Status{Problem: s.problem}
	}
	return s.backend.Status(shard)
}

// LocalShards yields the index and the value of each shard that is open on this broker.
func (s *Stream) LocalShards() iter.Seq2[int, *backend.Shard] {
	return func(yield func(int, *backend.Shard) bool) {
		for i := range int(s.Entry.Spec.Shards) {
			if k := s.Status(i).Shard; k != nil && !yield(i, k) {
				return
			}
		}
	}
}

// routable reports whether some broker is known to serve each shard.
func (s *Stream) routable() bool {
	for i := range int(s.Entry.Spec.Shards) {
		if at := s.Status(i).Route; at.Local == nil && at.Node == "" {
			return false
		}
	}
	return true
}

// setHandles serves the stream through the given shard handles. If nothing has changed, s.serving is kept as it is.
func (s *Stream) setHandles(handles []stream.Place) {
	var epoch uint32
	if s.Entry.Spec.CanSeal() {
		epoch = s.Entry.Epochs.Current()
	}
	compresses := s.Entry.Spec.StorageCompression == catalog.CompressionZstd
	var tombstones time.Duration
	if s.Entry.Spec.Compaction.Enabled {
		tombstones = s.Entry.Spec.Compaction.TombstoneLifetime
	}
	keepsKeys := s.Entry.Spec.Compaction.Enabled && s.Entry.Spec.Retention.Compact
	role := s.Entry.Mirror
	var demoted uint32
	if s.Entry.Spec.HasLog() {
		demoted = s.Entry.DemotedShards
	}
	if s.serving == nil || s.serving.Standby != role.Standby || s.serving.DemotedShards != demoted ||
		s.serving.CompressesStorage != compresses || s.serving.TombstoneLifetime != tombstones || s.serving.KeepsEveryKey != keepsKeys ||
		!slices.Equal(s.serving.Places(), handles) || s.serving.Epoch != epoch || s.serving.Layout().Placement() != s.Entry.Layout().Placement() {
		spec := &s.Entry.Spec
		s.serving = stream.NewStream(stream.Name(spec.Name), s.Entry.Incarnation, durabilityOf(spec.Durability), spec.Routing, handles)
		s.serving.FirstOffsets, s.serving.History, s.serving.CompressesStorage = s.Entry.FirstOffsets, s.Entry.ShardHistory, compresses
		s.serving.TombstoneLifetime, s.serving.Standby, s.serving.DemotedShards = tombstones, role.Standby, demoted
		s.serving.KeepsEveryKey = keepsKeys
		s.serving.Epoch, s.serving.Routed, s.serving.RoutedTails = epoch, s.Entry.Epochs.Routed, s.Entry.Epochs.RoutedTails
		s.serving.Placements = s.Entry.Epochs.Placements
		if spec.Durability == catalog.Postgres { // the database identifies consumer groups by stream name and first offset
			s.serving.GroupIncarnation = "postgres@" + strconv.FormatUint(s.Entry.FirstOffsets[0], 10)
		} else if role.Origin != "" { // subscribers and consumers continue as in the same stream
			s.serving.GroupIncarnation, s.serving.Copied = role.Origin, true
		} else if s.Entry.Restore.Source != "" {
			s.serving.GroupIncarnation = stream.RestoredPrefix + s.Entry.Incarnation
		}
	}
}

// serveDirectly serves the stream through the backend's handles, without forwarding. If a shard has no handle, the
// stream is rejected with configureErr, unless that shard was just added.
func (s *Stream) serveDirectly(configureErr error) {
	handles := make([]stream.Place, s.Entry.Spec.Shards)
	for i := range handles {
		handles[i] = s.backend.Status(i).Handle
	}
	missing := slices.Index(handles, nil)
	switch {
	case missing < 0:
		s.setHandles(handles)
	case s.serving != nil && missing >= len(s.serving.Places()): // only new shards failed to open, so keep serving the existing ones
		s.setHandles(handles[:len(s.serving.Places())])
	default:
		s.serving, s.problem = nil, s.backend.Status(missing).Problem
		if !errors.As(configureErr, &s.Rejection) {
			s.Rejection = backend.NotReady("the stream cannot be opened", configureErr)
		}
	}
}

func durabilityOf(d catalog.Durability) stream.Durability {
	switch d {
	case catalog.Memory:
		return stream.Memory
	case catalog.Quorum:
		return stream.Quorum
	case catalog.Postgres:
		return stream.Postgres
	default:
		return stream.Durable
	}
}
