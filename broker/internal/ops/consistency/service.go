package consistency

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/replica"
)

// Names of the peer methods. An incompatible change to a method's messages or to the digest requires a new name.
const (
	methodHistory = "consistency.history"
	methodDigest  = "consistency.digest"
	methodState   = "consistency.state"
	methodDelete  = "consistency.delete"
)

const (
	callTimeout   = 4 * time.Second  // a replica that does not respond in time is reported as skipped
	deleteTimeout = 12 * time.Second // a slower deletion is reported with an unknown outcome
	digestBytes   = 4 << 20          // record bytes that one digest covers; longer ranges take several calls
)

var errNotOpen = errors.New("the replica is not open")

// Config connects a Service to its broker. All fields are required.
type Config struct {
	Self    string // this broker's node id
	Peers   *peer.Transport
	Node    *quorum.Node
	Catalog func() *catalog.State
	Replica func(group uint32) *replica.Group // returns this broker's replica of a group, or nil
	// DeleteQuarantined deletes this broker's quarantined data.
	DeleteQuarantined func() error
}

// Service coordinates replica comparisons and serves the digest requests of other brokers.
type Service struct {
	cfg Config

	history           method[uint32, []byte]
	digest            method[digestRequest, replica.Digest]
	state             method[digestRequest, replica.StateDigest]
	deleteQuarantined method[struct{}, struct{}]
}

var _ admin.Consistency = (*Service)(nil)

// method runs an operation on the given node, either locally or through a peer call.
type method[Q, R any] func(ctx context.Context, node string, request Q) (R, error)

type digestRequest struct {
	Group       uint32 `json:"group"`
	Incarnation string `json:"incarnation"`
	Shard       uint32 `json:"shard"`
	From        uint64 `json:"from"`
	To          uint64 `json:"to"`
}

// New returns a Service and registers its peer methods. Call it before cfg.Peers starts serving.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	s.history = register(cfg, methodHistory, func(_ context.Context, group uint32) ([]byte, error) {
		if g := cfg.Node.Group(group); g != nil {
			return g.History(), nil
		}
		return nil, errNotOpen
	})
	s.digest = register(cfg, methodDigest, func(ctx context.Context, q digestRequest) (replica.Digest, error) {
		if g := cfg.Replica(q.Group); g != nil {
			return g.Digest(ctx, replica.ShardKey{Incarnation: q.Incarnation, Shard: q.Shard}, q.From, q.To, digestBytes)
		}
		return replica.Digest{}, errNotOpen
	})
	s.state = register(cfg, methodState, func(_ context.Context, q digestRequest) (replica.StateDigest, error) {
		if g := cfg.Replica(q.Group); g != nil {
			return g.StateDigest(replica.ShardKey{Incarnation: q.Incarnation, Shard: q.Shard})
		}
		return replica.StateDigest{}, errNotOpen
	})
	s.deleteQuarantined = register(cfg, methodDelete, func(context.Context, struct{}) (struct{}, error) {
		return struct{}{}, cfg.DeleteQuarantined()
	})
	return s
}

func register[Q, R any](cfg Config, name string, local func(context.Context, Q) (R, error)) method[Q, R] {
	cfg.Peers.HandleCall(name, func(ctx context.Context, _ string, body json.RawMessage) (any, error) {
		var request Q
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, &peer.Error{Code: peer.CodeBadRequest, Message: err.Error()}
		}
		return local(ctx, request)
	})
	return func(ctx context.Context, node string, request Q) (response R, err error) {
		if node == cfg.Self {
			return local(ctx, request)
		}
		err = cfg.Peers.Call(ctx, node, name, request, &response)
		if e, ok := errors.AsType[*peer.Error](err); ok && e.Code == peer.CodeUnknownMethod {
			err = errors.New("the broker's release does not support this operation")
		}
		return response, err
	}
}

// Refusal marks an error of Config.DeleteQuarantined after which nothing was deleted.
func Refusal(cause error) error {
	return &peer.Error{Code: peer.CodeBadRequest, Message: cause.Error()}
}

// DeleteQuarantined implements admin.Consistency.
func (s *Service) DeleteQuarantined(ctx context.Context, node string) error {
	if _, ok := s.cfg.Catalog().Broker(node); !ok {
		return &admin.Error{Code: admin.CodeNotFound, Retry: admin.RetryFatal, Message: fmt.Sprintf("the cluster has no broker %q", node)}
	}
	ctx, cancel := context.WithTimeout(ctx, deleteTimeout)
	defer cancel()
	_, err := s.deleteQuarantined(ctx, node, struct{}{})
	if refused, ok := errors.AsType[*peer.Error](err); ok && refused.Code == peer.CodeBadRequest {
		return &admin.Error{Code: admin.CodeRefused, Retry: admin.RetryFatal, Message: fmt.Sprintf("broker %s: %s", node, refused.Message)}
	}
	if err != nil {
		return &admin.Error{Code: admin.CodeRefused, Retry: admin.RetryOutcomeUnknown, Message: fmt.Sprintf("broker %s: %v", node, err)}
	}
	return nil
}
