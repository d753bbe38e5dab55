package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/lifecycle/statecopy"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/rules/shardplan"
)

const methodRole = "shard.role.v1"

// roleStep is an idempotent part of a role change, which the broker that serves a shard runs.
type roleStep string

const (
	roleAdopt       roleStep = "adopt"        // apply the catalog's role, as every step does
	roleCheck       roleStep = "check"        // fail if the shard is lost, or its producers cannot be copied
	roleCheckCopied roleStep = "check_copied" // fail if it is lost or lacks state of its source
	roleFence       roleStep = "fence"        // fail unless the shard is then a standby in Epoch
	roleOpen        roleStep = "open"         // skip to Offset, and become writable in the epoch after Epoch
)

type roleRequest struct {
	logRequest

	Step roleStep `json:"step"`
}

// stepShards runs a step on each shard that has a log, and returns the next offsets. It retries until ctx ends.
func (a Streams) stepShards(ctx context.Context, e *catalog.Entry, step roleStep, offset uint64) ([]uint64, error) {
	if !e.Spec.HasLog() {
		return nil, nil
	}
	ends := make([]uint64, e.Spec.Shards)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(fenceConcurrency)
	for i := range e.Spec.Shards {
		req := roleRequest{logRequest{Name: admin.Name(e.Spec.Name), Incarnation: e.Incarnation, Shard: i, RoleEpoch: e.Mirror.Epoch, Offset: offset}, step}
		g.Go(func() error {
			for a.Peers == nil || !a.Peers.Cluster.State().ShardLost(e, i) {
				resp := a.runOnShard(ctx, methodRole, &req)
				if ends[i] = resp.Next; resp.Error == nil {
					return nil
				}
				if resp.Error.Retry == admin.RetryFatal || !awaitRetry(ctx) {
					resp.Error.Message = fmt.Sprintf("stream %s, shard %d: %s", e.Spec.Name, i, resp.Error.Message)
					return resp.Error
				}
			}
			if step == roleAdopt || step == roleOpen {
				return nil
			}
			return fatalError(admin.CodeRefused, "shard %d of stream %s was lost with its broker, so only a forced promotion is possible", i, e.Spec.Name)
		})
	}
	return ends, g.Wait()
}

func (s *Peers) registerRoles(streams *registry.Registry) {
	s.Transport.HandleCall(methodRole, func(ctx context.Context, _ string, body json.RawMessage) (any, error) {
		var req roleRequest
		if err := json.Unmarshal(body, &req); err != nil {
			return nil, fmt.Errorf("broker: decode shard role request: %w", err)
		}
		return req.run(ctx, streams), nil
	})
}

func (req *roleRequest) run(ctx context.Context, streams *registry.Registry) (resp logResponse) {
	var err error
	switch e, st := req.findShard(streams); {
	case st.Problem != nil:
		err = unavailableError("%s", st.Problem)
	case st.Route.Local == nil || st.Shard.Archive == nil:
		err = errShardNotServed
	case e.Mirror.Epoch < req.RoleEpoch:
		err = errors.New("the shard's broker has not learned of the stream's role yet")
	default:
		resp.Next, err = req.apply(ctx, e, st.Shard)
	}
	if err != nil {
		resp.Error = logError(err)
	}
	return resp
}

func (req *roleRequest) apply(ctx context.Context, e *catalog.Entry, s *backend.Shard) (next uint64, err error) {
	if err := adoptRole(ctx, e, s.Shard, req.Shard); err != nil {
		return 0, err
	}
	switch req.Step {
	case roleCheck:
		if _, err := s.ExportProducers(); err != nil {
			return 0, fatalError(admin.CodeRefused, "%v", err)
		}
		fallthrough
	case roleAdopt:
		err = s.ConfirmMark(ctx)
	case roleCheckCopied:
		err = req.checkState(ctx, s)
	case roleFence: // only the command's result includes every earlier write
		if next, err = s.SetRole(ctx, stream.Role{Standby: true, Epoch: req.RoleEpoch}); err != nil {
			return 0, err
		}
		return next, s.Role().CheckStandby(req.RoleEpoch)
	case roleOpen:
		if err := req.prepareOpening(ctx, s); err != nil && s.Role().Epoch <= req.RoleEpoch { // otherwise another request has opened it
			return 0, err
		}
		return s.SetRole(ctx, stream.Role{Epoch: req.RoleEpoch + 1})
	default:
		err = fatalError(admin.CodeInvalidRequest, "unknown step %.40q", req.Step)
	}
	return s.Mark(), err
}

func (req *roleRequest) checkState(ctx context.Context, s *backend.Shard) error {
	view, err := s.ReadState(ctx)
	if err == nil && !statecopy.Copied(view) {
		return fatalError(admin.CodeConflict, "the state of the demoted source has not been copied")
	}
	return err
}

// prepareOpening makes a fenced standby's state match its log, and appends the gap of a forced promotion.
func (req *roleRequest) prepareOpening(ctx context.Context, s *backend.Shard) error {
	if err := s.Role().CheckStandby(req.RoleEpoch); err != nil {
		return err
	}
	ctx = stream.OnStandby(ctx, req.RoleEpoch)
	if err := statecopy.Settle(ctx, s.Shard); err != nil {
		return err
	}
	if err := describeFinalControlRun(ctx, s); err != nil || req.Offset == 0 {
		return err
	}
	_, err := s.Archive.Import(ctx, stream.Import{Epoch: req.RoleEpoch, SkipTo: req.Offset, TimeMicros: s.Now().UnixMicro()})
	return err
}

// adoptRole gives a shard the role in e, and a standby the last seal of its source. The entry may be stale.
func adoptRole(ctx context.Context, e *catalog.Entry, s *stream.Shard, index uint32) error {
	if s.Role().Epoch < e.Mirror.Epoch {
		if _, err := s.SetRole(ctx, stream.Role{Standby: e.Mirror.Standby, Epoch: e.Mirror.Epoch}); err != nil {
			return err
		}
	}
	if !lacksSeal(e, s) {
		return nil
	}
	return s.AdoptSeal(ctx, e.Epochs.Ended, shardplan.Layout{History: e.ShardHistory}.LastTail(index))
}

func lacksSeal(e *catalog.Entry, s *stream.Shard) bool {
	return e.Mirror.Standby && s.SealedEpoch() < e.Epochs.Ended
}

// shardsLackingRole returns the shards that this broker serves and that adoptRole would change, by index.
func shardsLackingRole(s *registry.Stream) map[uint32]*stream.Shard {
	e := s.Entry
	if e.Mirror.Epoch == 0 || !e.Spec.HasLog() || e.Deleting {
		return nil
	}
	shards := make(map[uint32]*stream.Shard)
	for i := range e.Spec.Shards {
		if k := s.Status(int(i)).Route.Local; k != nil && (k.Role().Epoch < e.Mirror.Epoch || lacksSeal(e, k)) {
			shards[i] = k
		}
	}
	return shards
}

// adoptRoles completes a role change that did not reach the given shards.
func adoptRoles(ctx context.Context, e *catalog.Entry, shards map[uint32]*stream.Shard) (err error) {
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	for i := range e.Spec.Shards {
		if s := shards[i]; s != nil {
			err = errors.Join(err, adoptRole(ctx, e, s, i))
		}
	}
	return err
}
