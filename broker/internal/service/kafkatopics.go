package service

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// upstreamListTimeout is how long a relay waits for its upstream's topics. It is below kcat's metadata timeout.
const upstreamListTimeout = 3 * time.Second

var _ = handle(TypedHandler[*wire.KafkaTopicList]{
	locate: func(*Call) error { return nil }, // every broker has the catalog
	Serve: func(_ context.Context, c *Call, m *wire.KafkaTopicList) (wire.Message, error) {
		return &wire.KafkaTopics{Topics: c.svc.localTopics(m)}, nil
	},
	filter: func(ctx context.Context, c *Call, response wire.Message) (err error) {
		if r, ok := response.(*wire.KafkaTopics); ok {
			if c.svc.isRelay() {
				c.svc.rememberTopics(wire.KafkaTopicList{TenantID: c.Target.Tenant, Namespace: c.Target.Namespace}, r.Topics)
			}
			r.Topics, err = permittedTopics(ctx, c.principal, c.Target.Namespace, r.Topics)
		}
		if errors.Is(err, auth.ErrTooManyStreams) {
			return Errorf(wire.CodeLimitExceeded, "cannot list the topics: %v", err)
		}
		return err
	},
})

// KafkaTopics returns the streams of a namespace that the session may read, publish to or manage, ordered by name. A
// relay whose upstream cannot list them returns the last list and the streams in use, so that consumers continue.
func (s *Session) KafkaTopics(ctx context.Context, namespace string) ([]wire.KafkaTopic, error) {
	m := &wire.KafkaTopicList{TenantID: s.principal.Tenant, Namespace: namespace}
	if s.svc.isRelay() {
		ctx, cancel := context.WithTimeout(ctx, upstreamListTimeout)
		defer cancel()
		response, _ := s.Request(ctx, m) // after an error, the response is nil
		if r, ok := response.(*wire.KafkaTopics); ok {
			return r.Topics, nil
		}
	}
	if e := s.requireCredentials(); e != nil {
		return nil, e
	}
	return permittedTopics(ctx, s.principal, namespace, s.svc.localTopics(m))
}

// NamedKafkaTopics is like KafkaTopics for the given names, in their order. It is not for relays.
func (s *Session) NamedKafkaTopics(ctx context.Context, namespace string, names []string) ([]wire.KafkaTopic, error) {
	if e := s.requireCredentials(); e != nil {
		return nil, e
	}
	var topics []wire.KafkaTopic
	for _, name := range names {
		if st := s.svc.existingStream(stream.Name{Tenant: s.principal.Tenant, Namespace: namespace, Stream: name}); st != nil {
			topics = append(topics, s.svc.topicOf(st))
		}
	}
	return permittedTopics(ctx, s.principal, namespace, topics)
}

// KafkaTopicCandidates returns the streams of a namespace regardless of permissions, so that a topic can be found by its
// ID. A relay can return several entries for a name. The caller must authorize the session before it reveals an entry.
func (s *Session) KafkaTopicCandidates(ctx context.Context, namespace string) []wire.KafkaTopic {
	if s.svc.isRelay() {
		_, _ = s.KafkaTopics(ctx, namespace) // updates the stored upstream list, which also applies after an error
	}
	return s.svc.knownTopics(&wire.KafkaTopicList{TenantID: s.principal.Tenant, Namespace: namespace})
}

// TopicIncarnation returns the value that identifies a stream as a Kafka topic on every broker and relay. It returns ""
// on a relay whose upstream does not report that value.
func (s *Service) TopicIncarnation(st *stream.Stream) string {
	if relay, ok := s.Directory.(interface{ UpstreamIncarnation(stream.Name) string }); ok {
		return relay.UpstreamIncarnation(st.Name)
	}
	return st.GroupIncarnation
}

// rememberTopics stores the list that a relay's upstream has returned. It stores no empty list, because a client can name
// any namespace.
func (s *Service) rememberTopics(m wire.KafkaTopicList, topics []wire.KafkaTopic) {
	if len(topics) == 0 {
		s.upstreamTopics.Delete(m)
	} else {
		s.upstreamTopics.Store(m, topics)
	}
}

// existingStreams yields the streams, without caches. On a relay these are the streams in use. A stream that rejects
// clients has nil shard handles.
func (s *Service) existingStreams(yield func(*stream.Stream) bool) {
	if directory, ok := s.Directory.(interface {
		Existing(func(*stream.Stream) bool)
	}); ok {
		directory.Existing(yield)
	}
}

// NamespaceDirectory is a Directory that finds the streams of a namespace without visiting the others. It has the same
// streams as existingStreams.
type NamespaceDirectory interface {
	ExistingIn(tenant, namespace string) iter.Seq[*stream.Stream]
	// ExistingNamed returns nil if there is no such stream.
	ExistingNamed(stream.Name) *stream.Stream
}

// streamsIn yields the existing streams of a namespace.
func (s *Service) streamsIn(tenant, namespace string) iter.Seq[*stream.Stream] {
	if directory, ok := s.Directory.(NamespaceDirectory); ok {
		return directory.ExistingIn(tenant, namespace)
	}
	return func(yield func(*stream.Stream) bool) {
		for st := range s.existingStreams {
			if st.Name.Tenant == tenant && st.Name.Namespace == namespace && !yield(st) {
				return
			}
		}
	}
}

// existingStream returns nil if there is no such stream.
func (s *Service) existingStream(name stream.Name) *stream.Stream {
	if directory, ok := s.Directory.(NamespaceDirectory); ok {
		return directory.ExistingNamed(name)
	}
	for st := range s.existingStreams {
		if st.Name == name {
			return st
		}
	}
	return nil
}

// knownTopics returns the existing streams of a namespace, preceded on a relay by those of the last upstream list.
func (s *Service) knownTopics(m *wire.KafkaTopicList) []wire.KafkaTopic {
	last, _ := s.upstreamTopics.Load(wire.KafkaTopicList{TenantID: m.TenantID, Namespace: m.Namespace})
	topics, _ := last.([]wire.KafkaTopic)
	topics = slices.Clone(topics)
	for st := range s.streamsIn(m.TenantID, m.Namespace) {
		topics = append(topics, s.topicOf(st))
	}
	return topics
}

func (s *Service) topicOf(st *stream.Stream) wire.KafkaTopic {
	return wire.KafkaTopic{Name: st.Name.Stream, Shards: uint32(len(st.Places())), GroupIncarnation: s.TopicIncarnation(st)}
}

// localTopics is like knownTopics, but returns one entry for each name, in order.
func (s *Service) localTopics(m *wire.KafkaTopicList) []wire.KafkaTopic {
	topics := s.knownTopics(m)
	slices.SortFunc(topics, func(a, b wire.KafkaTopic) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(b.Shards, a.Shards)) // the higher count is newer
	})
	return slices.CompactFunc(topics, func(a, b wire.KafkaTopic) bool { return a.Name == b.Name })
}

// permittedTopics removes the topics that p has no permission for. A pattern subscription that matched such a topic would
// fail as a whole. If some topics would need too many reviews, it also removes those and returns auth.ErrTooManyStreams.
func permittedTopics(ctx context.Context, p *auth.Principal, namespace string, topics []wire.KafkaTopic) ([]wire.KafkaTopic, error) {
	permitted, names := make(map[string]bool), make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
		permitted[t.Name] = p.GrantedKeys(auth.StreamPublish, auth.Stream{Tenant: p.Tenant, Namespace: namespace, Name: t.Name}) != nil
	}
	err := decideStreams(ctx, p, namespace, names, []auth.Action{auth.StreamRead, auth.StreamPublish, auth.StreamManage}, permitted)
	if err != nil && !errors.Is(err, auth.ErrTooManyStreams) {
		return nil, undecidedError()
	}
	return slices.DeleteFunc(slices.Clone(topics), func(t wire.KafkaTopic) bool { return !permitted[t.Name] }), err
}
