package kafka

import (
	"context"
	"crypto/sha256"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxTopicHints limits topicHints to about 4 MiB. It exceeds the default limit on streams.
const maxTopicHints = 16384

// topicID returns a topic's ID, or zero if the incarnation is unknown. Postgres streams can have equal incarnations, so
// the ID also depends on the name.
func topicID(topic, incarnation string) [16]byte {
	if incarnation == "" {
		return [16]byte{}
	}
	sum := sha256.Sum256([]byte(topic + "/" + incarnation))
	return [16]byte(sum[:16])
}

type scopedTopicID struct {
	tenant, namespace string
	id                [16]byte
}

// topicHints remembers the names of topic IDs. An ID is a hash, so finding its topic otherwise visits the whole namespace.
// A hint can be outdated. The zero value is ready for use, and it is safe for concurrent use.
type topicHints struct {
	mu    sync.Mutex
	names map[scopedTopicID]string
}

// get returns "" if there is no hint.
func (h *topicHints) get(id scopedTopicID) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.names[id]
}

// add forgets all hints at the limit, because only that removes those of deleted topics.
func (h *topicHints) add(id scopedTopicID, name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.names == nil || len(h.names) >= maxTopicHints {
		h.names = make(map[scopedTopicID]string)
	}
	h.names[id] = name
}

// topicFinder describes the topics that one request names by ID. It lists the namespace at most once.
type topicFinder struct {
	c        *conn
	describe func(topic string) kmsg.MetadataResponseTopic
	listed   map[[16]byte]string // nil until a hint is missing or outdated
}

func (f *topicFinder) find(ctx context.Context, id [16]byte) kmsg.MetadataResponseTopic {
	if f.listed == nil {
		if name := f.c.srv.topicHints.get(f.scoped(id)); name != "" {
			if t := f.describe(name); t.TopicID == id {
				return t
			}
		}
		f.list(ctx)
	}
	var t kmsg.MetadataResponseTopic
	if name, ok := f.listed[id]; ok {
		t = f.describe(name)
	}
	return resultForID(id, &t)
}

func (f *topicFinder) scoped(id [16]byte) scopedTopicID {
	return scopedTopicID{f.c.tenant, f.c.namespace, id}
}

func (f *topicFinder) list(ctx context.Context) {
	f.listed = make(map[[16]byte]string)
	for _, topic := range f.c.session.KafkaTopicCandidates(ctx, f.c.namespace) {
		if topic.GroupIncarnation != "" {
			id := topicID(topic.Name, topic.GroupIncarnation)
			f.listed[id] = topic.Name
			f.c.srv.topicHints.add(f.scoped(id), topic.Name)
		}
	}
}

// resultForID returns t if it describes the topic with the ID. Otherwise it returns an error that reveals no name.
func resultForID(id [16]byte, t *kmsg.MetadataResponseTopic) kmsg.MetadataResponseTopic {
	if t.Topic != nil && t.TopicID == id {
		return *t
	}
	failed := kmsg.NewMetadataResponseTopic()
	if failed.TopicID, failed.ErrorCode = id, t.ErrorCode; t.ErrorCode == 0 || t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		failed.ErrorCode = kerr.UnknownTopicID.Code
	}
	return failed
}
