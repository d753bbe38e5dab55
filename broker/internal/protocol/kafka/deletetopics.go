package kafka

import "github.com/twmb/franz-go/pkg/kmsg"

// Version 6 moves the names to another field. A program that sets only the old one would negotiate it and delete nothing.
var _ = handle(1, 5, (*conn).deleteTopics)

func (c *conn) deleteTopics(req *kmsg.DeleteTopicsRequest) kmsg.Response {
	ctx, cancel := c.adminContext(req.TimeoutMillis)
	defer cancel()
	resp := kmsg.NewPtrDeleteTopicsResponse()
	for _, topic := range req.TopicNames {
		e, only, err := c.changeable(ctx, topic)
		if err == nil {
			if err = c.srv.cfg.Topics.Delete(ctx, e.Spec.Name, only); err == nil {
				c.logChange("stream deleted", e.Spec.Name)
			}
		}
		t := kmsg.DeleteTopicsResponseTopic{Topic: &topic}
		t.ErrorCode, t.ErrorMessage = adminResult(err)
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}
