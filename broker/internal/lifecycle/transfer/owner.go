package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"felix.dev/felix/broker/internal/lifecycle/backend/local"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/shardstate"
)

// Register installs the handlers through which other brokers copy and fence this broker's shards.
func (s *Service) Register(fetches *replica.Fetches) {
	fetches.ServeOwned(s.read)
	fetches.ServeOwnedState(func(key replica.ShardKey) (*shardstate.State, bool) {
		if k := s.Local.Shard(route.Key(key)); k != nil {
			return k.StateToCopy(), true
		}
		return nil, false
	})
	s.handle(methodPage, s.onPage)
	s.handle(methodFence, s.onFence)
	s.handle(methodStatus, s.onStatus)
	s.handle(methodChanges, onChanges)
	s.handle(methodVerify, s.onVerify)
}

// call is a request from another broker about a shard that is open on this broker.
type call struct {
	pageRequest

	caller string
	shard  *local.Shard
}

func (s *Service) handle(method string, serve func(context.Context, *call) (any, error)) {
	s.Peers.HandleCall(method, func(ctx context.Context, from string, body json.RawMessage) (any, error) {
		c := &call{caller: from}
		if err := json.Unmarshal(body, &c.pageRequest); err != nil {
			return nil, fmt.Errorf("broker: %s request: %w", method, err)
		}
		ready := func() bool {
			c.shard = s.Local.Shard(c.key())
			return c.shard != nil && c.shard.Segments != nil && c.shard.OwnerEpoch() == c.OwnerEpoch &&
				(method == methodPage || method == methodVerify || s.Local.Destination(c.key()) == from)
		}
		if !ready() { // the caller may have a newer catalog
			if err := s.syncCatalog(ctx); err != nil {
				return nil, err
			}
		}
		if !ready() {
			if err := s.Local.NotLoaded(c.key()); err != nil {
				return nil, fmt.Errorf("%w; raise that broker's memory limit for the move", err)
			}
			return nil, errors.New("the shard is not open on its owner, or is not moving to " + from)
		}
		if c.shard.Tables().Revision() > 0 && !c.State {
			return nil, errNoStateSupport(from)
		}
		if method == methodStatus { // a copy is in progress
			s.oldCopies.Store(c.key(), copyUnconfirmed)
		}
		return serve(ctx, c)
	})
}

func errNoStateSupport(node string) error {
	return fmt.Errorf("broker: %s runs a release that cannot store the shard's state", node)
}

func (s *Service) onPage(_ context.Context, c *call) (any, error) {
	page, err := s.read(replica.ShardKey(c.key()), c.From, pageBytes)
	if page.Compaction.Point > 0 || !logpage.Plain(page.Records...) {
		return nil, fmt.Errorf("broker: %s runs a release that cannot store compressed or compacted records", c.caller)
	}
	response := encodePage(page)
	response.State = c.shard.Tables().Revision() > 0
	if response.State && !c.State { // the first state was written just before the fence
		return nil, errNoStateSupport(c.caller)
	}
	return response, err
}

func (s *Service) onFence(ctx context.Context, c *call) (any, error) {
	if err := s.Local.Fence(ctx, c.key(), c.caller); err != nil {
		return nil, err
	}
	return s.onPage(ctx, c)
}

// A producer snapshot is sent only if its records commit within producersTimeout.
const (
	producersTimeout = time.Second
	producersPoll    = time.Millisecond
)

func (s *Service) onStatus(_ context.Context, c *call) (any, error) {
	k, stats := c.shard, c.shard.Segments.Stats()
	response := statusResponse{
		LogBytes: k.Segments.BytesAfter(max(c.From, k.Oldest())), StateBytes: k.Tables().Size(), Appended: stats.AppendedBytes,
		StateMemory: k.Tables().Memory(), NewestMicros: stats.NewestMicros,
	}
	if c.Producers {
		response.Handovers = s.Local.Handovers(k)
		for node := range response.Handovers {
			if _, member := s.Cluster.State().Broker(node); !member {
				delete(response.Handovers, node)
			}
		}
		snapshot, at := k.ProducerSnapshot()
		for began := time.Now(); k.Mark() < at && time.Since(began) < producersTimeout; {
			time.Sleep(producersPoll)
		}
		if k.Mark() >= at {
			response.Producers, response.ProducersAt = snapshot, at
		}
	}
	return response, nil
}

func onChanges(_ context.Context, c *call) (any, error) {
	if c.Begin {
		c.shard.TrackChanges()
		return changesResponse{Revision: c.shard.StateToCopy().Revision()}, nil
	}
	page, tracking := c.shard.TakeChanges(pageBytes)
	return changesResponse{Changes: page.Encoded, More: page.More, Lost: !tracking, Revision: page.State.Revision(), Sum: page.State.Sum()}, nil
}

// read returns committed records of a shard that this broker owns.
func (s *Service) read(key replica.ShardKey, from uint64, maxBytes int) (replica.Page, error) {
	k := s.Local.Shard(route.Key(key))
	if k == nil || k.Segments == nil {
		return replica.Page{}, replica.ErrNoShard
	}
	page := replica.Page{Oldest: k.Oldest(), Next: k.Mark()}
	if from < page.Oldest || from >= page.Next {
		return page, nil
	}
	records, marks, _, err := logpage.Read(k.Segments, from, maxBytes, nil)
	if _, removed := errors.AsType[*seglog.TooOldError](err); removed { // retention has just removed the offset
		return replica.Page{Oldest: k.Oldest(), Next: k.Mark()}, nil
	}
	if err != nil {
		k.Health.Log.Warn("failed to read records requested by another broker", slog.Uint64("from", from), slog.Any("error", err))
		return page, err
	}
	page.Compaction = marks
	page.Records = slices.DeleteFunc(records, func(r seglog.Record) bool { return r.Base >= page.Next })
	return page, nil
}
