package stream

import (
	"context"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/text/usertext"
)

// Place is a broker's handle to a shard, which may be local or remote. A *Shard is a Place that is always local. Places
// can be compared with ==, and a shard has the same Place throughout its lifetime.
type Place interface {
	// Publish is like Shard.Publish, and forwards the batch if the shard is remote. Done is called exactly once.
	Publish(*Publish)
	// Here returns the shard if this broker serves it, and otherwise its location. Exactly one result is nil.
	Here() (*Shard, *Elsewhere)
	// Generation increases when the shard's leader or owner changes. It is 0 outside a cluster.
	Generation() uint64
}

// Elsewhere is the location of a shard that this broker does not serve.
type Elsewhere struct {
	// NodeID and Addr are the ID and client address of the serving broker. If that is unknown, Reason says why.
	NodeID, Addr string
	Generation   uint64
	Reason       string
	// Lost is set if the shard's only copy is lost. No broker serves it unless its volume returns.
	Lost bool
}

// LostShardError returns the error for a shard whose only copy is lost.
func LostShardError() *Error {
	return &Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryFatal, Reason: ReasonOwnerUnavailable,
		Message: "the shard's records were lost with its broker's volume; " + usertext.SurvivingCopies,
	}
}

// These are the reasons why a shard can be temporarily unavailable.
const (
	// ReasonNotReady means that there is no leader yet, or that the leader does not know the committed mark yet.
	ReasonNotReady = "not_ready"
	// ReasonNotAssigned means that the shard has not been assigned to a broker yet.
	ReasonNotAssigned = "not_assigned"
	// ReasonOwnerUnavailable means that the shard's owner is down.
	ReasonOwnerUnavailable = "owner_unavailable"
	// ReasonMoving means that the shard is being transferred to another broker.
	ReasonMoving = "moving"
)

// Owner identifies the remote broker that wrote a forwarded batch.
type Owner struct {
	NodeID, Addr string // Addr is the client address, or empty if it is unknown
	Generation   uint64
}

// Here implements Place. It always returns s.
func (s *Shard) Here() (*Shard, *Elsewhere) { return s, nil }

// Generation implements Place. It returns 0, because a Shard knows nothing of the cluster.
func (s *Shard) Generation() uint64 { return 0 }

// Preparer is a Place that must contact the shard's source before a subscription starts.
type Preparer interface {
	// Prepare readies the local shard for a subscription and resolves start to an offset. It may block until ctx ends.
	// The error is a *CursorError or an *Error.
	Prepare(ctx context.Context, start wire.Start) (Prepared, error)
}

// MatchingPreparer is a Preparer whose source can apply a key filter.
type MatchingPreparer interface {
	// PrepareMatching is like Prepare for a subscription with a key filter. It also resolves a start at the last records,
	// or returns errors.ErrUnsupported if the source is too old for that. Prepared.Live is then the offset from which the
	// source counted the records.
	PrepareMatching(ctx context.Context, start wire.Start, keys wire.KeyFilter) (Prepared, error)
}

// LatestPreparer is a Preparer whose source can omit superseded records.
type LatestPreparer interface {
	// PrepareLatest is like PrepareMatching for a subscription with LatestPerKey, which reads no history of its own. The
	// filter may be zero.
	PrepareLatest(ctx context.Context, start wire.Start, keys wire.KeyFilter) (Prepared, error)
}

// FieldChecker is a Place whose source may deliver records without their nulls and producer times.
type FieldChecker interface {
	// CheckFields returns an *Error if any record that the local shard has returned so far may lack those fields.
	CheckFields(ctx context.Context) error
}

// Prepared is the resolved start of a subscription.
type Prepared struct {
	Offset uint64
	// Live is the source's committed mark, which can be ahead of the local one.
	Live uint64
	// Skipped is the number of removed control records between the requested start and Offset.
	Skipped uint64
	// Horizon, if not 0, is the source's replacement for the requested horizon.
	Horizon wire.Horizon
}
