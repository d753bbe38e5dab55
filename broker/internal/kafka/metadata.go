package kafka

import (
	"context"
	"crypto/sha256"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
)

// relayRefreshTime is how long a request on a relay waits for upstream to report added partitions.
const relayRefreshTime = 500 * time.Millisecond

var _ = handle(0, 12, (*conn).metadata)

func (c *conn) metadata(req *kmsg.MetadataRequest) kmsg.Response {
	if c.svc.Draining() { // the client then asks another broker
		return nil
	}
	ctx, cancel := c.adminContext(0)
	defer cancel()
	view := c.brokers()
	resp := kmsg.NewPtrMetadataResponse()
	for _, b := range view.all() {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: b.id, Host: b.host, Port: b.port})
	}
	resp.ControllerID, resp.ClusterID = resp.Brokers[0].NodeID, new("felix") // every broker serves admin requests
	if cluster := c.srv.cfg.Cluster; cluster != nil {
		resp.ClusterID = new(cluster.ID())
	}
	if req.Topics == nil || req.Version == 0 && len(req.Topics) == 0 {
		var err error
		if resp.Topics, err = c.allTopics(ctx, view); err != nil {
			return nil // the response has no error code, and an empty list would end pattern subscriptions
		}
		return resp
	}
	refreshUntil := time.Now().Add(relayRefreshTime)
	create := c.createsTopics() && (req.AllowAutoTopicCreation || req.Version < 4)
	seen := make(map[string]bool) // repeating a topic must not multiply the response
	for _, wanted := range req.Topics {
		switch {
		case wanted.Topic == nil:
			t := kmsg.NewMetadataResponseTopic()
			t.TopicID, t.ErrorCode = wanted.TopicID, kerr.UnknownTopicID.Code
			resp.Topics = append(resp.Topics, t)
		case !seen[*wanted.Topic]:
			seen[*wanted.Topic] = true
			c.refreshTopic(*wanted.Topic, time.Now().Before(refreshUntil))
			resp.Topics = append(resp.Topics, c.topicMetadata(ctx, *wanted.Topic, create, view))
		}
	}
	return resp
}

// allTopics describes the topics that the session has a permission for. A relay does not open them.
func (c *conn) allTopics(ctx context.Context, view brokerView) (all []kmsg.MetadataResponseTopic, _ error) {
	topics, err := c.session.KafkaTopics(ctx, c.namespace)
	if errors.Is(err, auth.ErrTooManyStreams) { // a retry cannot succeed, and the client can still name its topics
		if err = nil; !c.warnedOfList {
			c.warnedOfList = true
			c.svc.Log.Warn("omitted topics from the list of a Kafka client", slog.String("remote", c.client.Remote), slog.Any("error", auth.ErrTooManyStreams))
		}
	}
	for _, topic := range topics {
		t := kmsg.NewMetadataResponseTopic()
		if c.isRelay() {
			c.refreshTopic(topic.Name, false)
			t.Topic = &topic.Name
			for i := range int(min(topic.Shards, catalog.MaxShards)) {
				t.Partitions = append(t.Partitions, partitionMetadata(i, view.self.id))
			}
		} else {
			t = c.topicMetadata(ctx, topic.Name, false, view)
		}
		if t.ErrorCode == 0 || t.ErrorCode == kerr.LeaderNotAvailable.Code {
			all = append(all, t)
		}
	}
	return all, err
}

// refreshTopic makes a relay check its upstream for added partitions, and optionally waits briefly for the result.
func (c *conn) refreshTopic(topic string, wait bool) {
	switch name, err := c.streamName(topic); {
	case err != nil || !c.isRelay():
	case wait:
		_, _ = c.session.Describe(name, nil) // findTopic reports the same errors
	default:
		c.svc.RefreshShards(name)
	}
}

func partitionMetadata(index int, leader int32) kmsg.MetadataResponseTopicPartition {
	ids := []int32{leader}
	return kmsg.MetadataResponseTopicPartition{Partition: int32(index), Leader: leader, LeaderEpoch: -1, Replicas: ids, ISR: ids}
}

// findTopic returns the stream of a topic that the session may describe.
func (c *conn) findTopic(topic string) (*stream.Stream, error) {
	name, err := c.streamName(topic)
	if err != nil {
		return nil, err
	}
	switch st, e := c.session.Find(name); {
	case e != nil:
		return nil, e
	case st == nil:
		return nil, errorf(kerr.UnknownTopicOrPartition, "stream %s does not exist", name)
	default:
		return st, nil
	}
}

func (c *conn) topicMetadata(ctx context.Context, topic string, create bool, view brokerView) kmsg.MetadataResponseTopic {
	t := kmsg.NewMetadataResponseTopic()
	t.Topic = &topic
	st, err := c.findTopic(topic)
	if create && err != nil && errors.Is(topicError(err, kerr.LeaderNotAvailable).code, kerr.UnknownTopicOrPartition) {
		st, err = c.autoCreate(ctx, topic)
	}
	if err != nil {
		t.ErrorCode = topicError(err, kerr.LeaderNotAvailable).code.Code
		return t
	}
	if !c.isRelay() { // a relay's incarnations are its own, and a changed ID tells clients that the topic was recreated
		t.TopicID = topicID(st.GroupIncarnation)
	}
	t.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(st.Places()))
	for i, place := range st.Places() {
		leader := view.self
		if _, remote := place.Here(); remote != nil {
			leader = view.serving(remote.NodeID)
		}
		t.Partitions[i] = partitionMetadata(i, leader.id)
	}
	return t
}

func (c *conn) isRelay() bool { return c.svc.RelayID != "" }

func (c *conn) createsTopics() bool { return c.srv.cfg.AutoCreateTopics && !c.isRelay() }

func topicID(incarnation string) [16]byte {
	sum := sha256.Sum256([]byte(incarnation))
	return [16]byte(sum[:16])
}
