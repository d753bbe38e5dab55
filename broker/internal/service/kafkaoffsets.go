package service

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/background"
)

// shardFanOut limits the concurrent requests of an operation on many shards.
const shardFanOut = 32

// offsetSearchTimeout is how long a search for groups waits for a shard. It is below the timeouts of admin clients.
const offsetSearchTimeout = 3 * time.Second

var (
	_ = handle(TypedHandler[*wire.KafkaOffsetCommit]{Action: auth.GroupConsume, needsLog: true, validate: validateKafkaCommit, Serve: commitKafkaOffset})
	_ = handle(TypedHandler[*wire.KafkaOffsetFetch]{
		Action: auth.GroupConsume, confirmsMissing: true, // a consumer takes a missing shard to have no committed offset
		Serve: func(ctx context.Context, c *Call, m *wire.KafkaOffsetFetch) (wire.Message, error) {
			if err := c.svc.inheritKafkaOffsets(ctx, c.Stream, c.Index, c.Shard); err != nil {
				return nil, err
			}
			offsets, err := kafkagroups.Fetch(ctx, c.Shard, m.Group)
			return &wire.KafkaOffsets{Offsets: offsets}, err
		},
	})
	_ = handle(TypedHandler[*wire.KafkaOffsetDelete]{
		Action: auth.GroupManage,
		Serve: func(ctx context.Context, c *Call, m *wire.KafkaOffsetDelete) (wire.Message, error) {
			if err := c.svc.inheritKafkaOffsets(ctx, c.Stream, c.Index, c.Shard); err != nil {
				return nil, err
			}
			return &wire.KafkaOffsets{}, kafkagroups.Delete(ctx, c.Shard, m.Group)
		},
	})
	_ = handle(TypedHandler[*wire.KafkaOffsetSweep]{
		Action: auth.StreamManage,
		Serve: func(ctx context.Context, c *Call, m *wire.KafkaOffsetSweep) (wire.Message, error) {
			offsets, err := kafkagroups.Sweep(ctx, c.Shard, m)
			return &wire.KafkaOffsets{Offsets: offsets}, err
		},
	})
)

func validateKafkaCommit(m *wire.KafkaOffsetCommit) error {
	if !kafkagroups.ValidName(m.Group) || len(m.Metadata) > kafkagroups.MaxMetadataBytes {
		return Errorf(wire.CodeInvalidRequest, "a Kafka offset requires a group name of 1 to %d bytes, and metadata of at most %d bytes",
			kafkagroups.MaxNameBytes, kafkagroups.MaxMetadataBytes)
	}
	return nil
}

func commitKafkaOffset(ctx context.Context, c *Call, m *wire.KafkaOffsetCommit) (wire.Message, error) {
	if err := c.svc.Capabilities.Require(capability.KafkaOffsets); err != nil {
		return nil, &stream.Error{Code: wire.CodeFeatureNotEnabled, Retry: wire.RetryFatal, Reason: capability.Reason, Message: err.Error()}
	}
	// Released brokers that share the database fail every read of a state that has a table unknown to them.
	if c.Stream.Durability == stream.Postgres {
		e := Errorf(wire.CodeInvalidRequest, "a Postgres stream cannot store the offsets of Kafka groups")
		e.Reason = wire.ReasonNotDurable
		return nil, e
	}
	if err := c.svc.inheritKafkaOffsets(ctx, c.Stream, c.Index, c.Shard); err != nil {
		return nil, err
	}
	commit := *m
	commit.Simple = m.Simple && c.svc.Capabilities.Enabled(capability.SimpleKafkaGroups)
	if !c.svc.Capabilities.Enabled(capability.KafkaRetention) {
		commit.RetentionMS = 0
	}
	return &wire.KafkaOffsets{}, kafkagroups.Commit(ctx, c.Shard, &commit)
}

// shardRef names a shard.
type shardRef struct {
	wire.StreamRef

	index uint32
	host  shardHost
}

// shardHost is the broker that served a shard when it was listed. It is zero if the shard had no leader.
type shardHost struct {
	local bool
	node  string
}

func (k shardRef) group(name string) wire.GroupRef {
	return wire.GroupRef{StreamRef: k.StreamRef, Shard: k.index, Group: name}
}

// kafkaOffsetShards returns the shards of the streams that may store an offset of a group, or of any if group is empty.
func (s *Service) kafkaOffsetShards(streams iter.Seq[*stream.Stream], group string) (shards []shardRef) {
	if !s.Capabilities.Enabled(capability.KafkaOffsets) {
		return nil
	}
	for st := range streams {
		if st.Durability == stream.Memory || st.Durability == stream.Postgres {
			continue
		}
		for i, place := range st.Places() {
			if place == nil {
				shards = append(shards, shardRef{st.Name.Ref(), uint32(i), shardHost{}})
				continue
			}
			switch shard, leader := place.Here(); {
			case leader == nil && s.lacksKafkaOffset(st, uint32(i), shard, group):
			case leader == nil:
				shards = append(shards, shardRef{st.Name.Ref(), uint32(i), shardHost{local: true}})
			case !leader.Lost:
				shards = append(shards, shardRef{st.Name.Ref(), uint32(i), shardHost{node: leader.NodeID}})
			}
		}
	}
	return shards
}

// lacksKafkaOffset reports whether a request to a local shard is certain to find no offset. A Quorum shard would first have
// to confirm its leadership, and an added shard to inherit offsets.
func (s *Service) lacksKafkaOffset(st *stream.Stream, index uint32, shard *stream.Shard, group string) bool {
	if st.Durability != stream.Durable {
		return false
	}
	if _, inherits := s.recentAddition(st, index, shard); inherits {
		return false
	}
	view, err := shard.LocalState()
	return err == nil && !kafkagroups.HasOffset(view.State, group)
}

// eachShard calls f concurrently for all shards, and returns the first error other than that of a deleted stream.
func eachShard(shards []shardRef, f func(shardRef) error) error {
	var calls errgroup.Group
	calls.SetLimit(shardFanOut)
	for _, k := range shards {
		calls.Go(func() error {
			if e := ignoreNotFound(f(k)); e != nil {
				return e
			}
			return nil
		})
	}
	return calls.Wait()
}

// requestKafkaOffsets sends one of the broker's own requests for offsets to the shard's leader.
func (s *Service) requestKafkaOffsets(ctx context.Context, m wire.ShardRequest) ([]wire.KafkaOffset, error) {
	response, err := s.GroupRequest(ctx, m)
	if err != nil {
		return nil, err
	}
	r, ok := response.(*wire.KafkaOffsets)
	if !ok {
		return nil, errors.New("unexpected response " + response.MessageType())
	}
	return r.Offsets, nil
}

// storedKafkaGroup describes the offsets of a group.
type storedKafkaGroup struct {
	shards     []shardRef
	hadMembers bool
}

// storedKafkaGroups returns the shards that store an offset of each group in m's namespace, or only of m.Group if it is
// set. It asks every shard that may have one, and also returns those that it could not read, by stream.
func (s *Service) storedKafkaGroups(ctx context.Context, m *wire.KafkaGroup) (stored map[string]storedKafkaGroup, unread map[string][]uint32) {
	ctx, cancel := context.WithTimeout(ctx, offsetSearchTimeout)
	defer cancel()
	var mu sync.Mutex
	stored, unread = make(map[string]storedKafkaGroup), make(map[string][]uint32)
	read := func(k shardRef) error {
		var request wire.ShardRequest = &wire.KafkaOffsetSweep{StreamRef: k.StreamRef, Shard: k.index}
		if m.Group != "" {
			request = &wire.KafkaOffsetFetch{GroupRef: k.group(m.Group)}
		}
		offsets, err := s.requestKafkaOffsets(ctx, request)
		mu.Lock()
		defer mu.Unlock()
		for _, o := range offsets {
			g := stored[o.Group]
			stored[o.Group] = storedKafkaGroup{append(g.shards, k), g.hadMembers || !o.Simple}
		}
		if ignoreNotFound(err) != nil {
			unread[k.Stream] = append(unread[k.Stream], k.index)
		}
		return err
	}
	byHost := make(map[shardHost][]shardRef) // the shards of a broker that is down must not delay the others
	for _, k := range s.kafkaOffsetShards(s.streamsIn(m.TenantID, m.Namespace), m.Group) {
		byHost[k.host] = append(byHost[k.host], k)
	}
	var hosts sync.WaitGroup
	for _, shards := range byHost {
		hosts.Go(func() { _ = eachShard(shards, read) }) // unread has the failures
	}
	hosts.Wait()
	return stored, unread
}

// kafkaSweeper returns the periodic task that expires offsets. It acts only on a broker that has been the coordinator
// since the previous run, so that the members of all active groups have had time to rejoin.
func (s *Service) kafkaSweeper(ctx context.Context) func(time.Time) {
	var previousTerm uint64
	return func(time.Time) {
		other, term := s.LocateKafkaCoordinator()
		settled := other == nil && term == previousTerm
		if previousTerm = term; !settled {
			return
		}
		shards := s.kafkaOffsetShards(s.existingStreams, "")
		err := eachShard(shards, func(k shardRef) error { return s.expireKafkaOffsets(ctx, k, term) })
		s.Background.Report(background.KafkaOffsetExpiry, "the coordinator", err)
		if err != nil && ctx.Err() == nil {
			s.Log.Warn("failed to expire the offsets of unused Kafka groups; retrying in an hour", slog.Any("error", err))
		}
	}
}

func (s *Service) expireKafkaOffsets(ctx context.Context, k shardRef, term uint64) error {
	m := &wire.KafkaOffsetSweep{StreamRef: k.StreamRef, Shard: k.index}
	offsets, err := s.requestKafkaOffsets(ctx, m)
	if len(offsets) == 0 {
		return err
	}
	active, code := s.kafkaGroups.Active(ctx, kafkagroups.Namespace{Tenant: k.TenantID, Namespace: k.Namespace}, "")
	if other, current := s.LocateKafkaCoordinator(); code != 0 || other != nil || current != term {
		return nil // this broker no longer knows which groups are active
	}
	m.Expire = true
	for _, o := range slices.DeleteFunc(offsets, func(o wire.KafkaOffset) bool { return active[o.Group].Group == "" }) {
		m.Active = append(m.Active, o.Group)
	}
	_, err = s.requestKafkaOffsets(ctx, m)
	return err
}
