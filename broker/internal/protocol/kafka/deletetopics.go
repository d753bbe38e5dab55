package kafka

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/base/audit"
)

// maxDeletedTopics limits deletedTopics to about 5 KiB.
const maxDeletedTopics = 32

// deletedTopics lists the last topics that a connection has deleted and not looked up since. That lookup must not create
// the topic, or the deletion would seem to have failed. Apache Kafka creates a topic only after reporting it as unknown.
type deletedTopics []string

func (d *deletedTopics) add(topic string) {
	if d.take(topic); len(*d) == maxDeletedTopics {
		*d = slices.Delete(*d, 0, 1)
	}
	*d = append(*d, topic)
}

// take removes a topic, and reports whether it was listed.
func (d *deletedTopics) take(topic string) bool {
	i := slices.Index(*d, topic)
	if i >= 0 {
		*d = slices.Delete(*d, i, i+1)
	}
	return i >= 0
}

// Version 6 moves the names to another field. A program that sets only the old one would negotiate it and delete nothing.
var _ = handle(1, 5, (*conn).deleteTopics)

func (c *conn) deleteTopics(req *kmsg.DeleteTopicsRequest) kmsg.Response {
	ctx, cancel := c.adminContext(req.TimeoutMillis)
	defer cancel()
	resp := kmsg.NewPtrDeleteTopicsResponse()
	for _, topic := range req.TopicNames {
		err := c.changeTopic("stream.delete", topic, false, func(name catalog.Name, _ *audit.Settings) error {
			_, only, err := c.changeable(ctx, name)
			if err != nil {
				return err
			}
			return c.topicsToChange().Delete(ctx, name, only)
		})
		if err == nil {
			c.deleted.add(strings.Clone(topic))
		}
		t := kmsg.DeleteTopicsResponseTopic{Topic: &topic}
		t.ErrorCode, t.ErrorMessage = adminResult(err)
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}
