package kafka

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/catalog"
)

var _ = handle(1, 6, (*conn).deleteTopics)

var errUnknownTopicID = errorf(kerr.UnknownTopicID, "no topic has this ID")

func (c *conn) deleteTopics(req *kmsg.DeleteTopicsRequest) kmsg.Response {
	ctx, cancel := c.adminContext(req.TimeoutMillis)
	defer cancel()
	for _, topic := range req.TopicNames { // before version 6
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &topic})
	}
	names := sync.OnceValue(func() map[[16]byte]string { return c.topicNamesByID(ctx) })
	resp := kmsg.NewPtrDeleteTopicsResponse()
	for _, wanted := range req.Topics {
		t := kmsg.DeleteTopicsResponseTopic{Topic: wanted.Topic, TopicID: wanted.TopicID}
		var err error
		switch hasID := t.TopicID != [16]byte{}; {
		case hasID == (t.Topic != nil):
			err = errorf(kerr.InvalidRequest, "specify either the name or the ID of a topic")
		case hasID:
			t.Topic, err = c.deleteTopicByID(ctx, names()[t.TopicID], t.TopicID)
		default:
			err = c.deleteTopic(ctx, *t.Topic, nil)
		}
		t.ErrorCode, t.ErrorMessage = adminResult(err)
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// deleteTopicByID returns the topic's name only if the session may manage the topic.
func (c *conn) deleteTopicByID(ctx context.Context, topic string, id [16]byte) (*string, error) {
	if topic == "" {
		return nil, errUnknownTopicID
	}
	if _, err := c.manageable(topic); err != nil {
		return nil, errorf(topicError(err, kerr.RequestTimedOut).code, "deleting a topic requires the permission stream.manage")
	}
	return &topic, c.deleteTopic(ctx, topic, &id)
}

// deleteTopic deletes a topic, unless id is set and the topic has been recreated with another.
func (c *conn) deleteTopic(ctx context.Context, topic string, id *[16]byte) error {
	e, only, err := c.changeable(ctx, topic)
	if err != nil {
		return err
	}
	if id != nil && !c.hasTopicID(e, *id) {
		return errUnknownTopicID
	}
	if err = c.srv.cfg.Topics.Delete(ctx, e.Spec.Name, only); err == nil {
		c.logChange("stream deleted", e.Spec.Name)
	}
	return err
}

func (c *conn) hasTopicID(e *catalog.Entry, id [16]byte) bool {
	topic := e.Spec.Name.Stream
	if topicID(topic, e.Incarnation) == id {
		return true
	}
	st, err := c.findTopic(topic) // restored and Postgres streams derive their IDs differently
	return err == nil && st.Incarnation == e.Incarnation && topicID(topic, c.svc.TopicIncarnation(st)) == id
}
