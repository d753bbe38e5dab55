package kafka

import (
	"context"
	"crypto/sha256"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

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
		for _, topic := range c.srv.cfg.Topics.List(c.session.Principal().Tenant, c.namespace) {
			if c.hidesTopic(topic) {
				continue
			}
			if t := c.topicMetadata(ctx, topic, false, view); t.ErrorCode == 0 || t.ErrorCode == kerr.LeaderNotAvailable.Code {
				resp.Topics = append(resp.Topics, t)
			}
		}
		return resp
	}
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
			resp.Topics = append(resp.Topics, c.topicMetadata(ctx, *wanted.Topic, create, view))
		}
	}
	return resp
}

// hidesTopic reports whether the list of all topics omits one that the session has no permission for. A pattern
// subscription that matched the topic would fail as a whole.
func (c *conn) hidesTopic(topic string) bool {
	name, err := c.streamName(topic)
	if err != nil {
		return true
	}
	for _, action := range []auth.Action{auth.StreamRead, auth.StreamPublish, auth.StreamManage} {
		if _, e := c.session.Authorize(action, service.StreamTarget(name)); e == nil || e.Code != wire.CodeForbidden {
			return false
		}
	}
	return c.session.Principal().GrantedKeys(auth.StreamPublish, auth.Stream{Tenant: name.Tenant, Namespace: name.Namespace, Name: topic}) == nil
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
		ids := []int32{leader.id}
		t.Partitions[i] = kmsg.MetadataResponseTopicPartition{Partition: int32(i), Leader: leader.id, LeaderEpoch: -1, Replicas: ids, ISR: ids}
	}
	return t
}

func (c *conn) isRelay() bool { return c.svc.RelayID != "" }

func (c *conn) createsTopics() bool { return c.srv.cfg.AutoCreateTopics && !c.isRelay() }

func topicID(incarnation string) [16]byte {
	sum := sha256.Sum256([]byte(incarnation))
	return [16]byte(sum[:16])
}
