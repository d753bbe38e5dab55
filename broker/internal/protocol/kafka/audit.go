package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/audit"
)

// changeTopic calls apply if the session may manage the topic, and writes the audit line unless the request only
// validates. Requests for groups and records are audited by their service.Call.
func (c *conn) changeTopic(action, topic string, validateOnly bool, apply func(catalog.Name, *audit.Settings) error) error {
	e := &audit.Entry{Action: action}
	name, err := c.manageable(topic)
	if err != nil {
		e.Result = audit.Rejected
	} else {
		err = apply(name, &e.Settings)
	}
	if !validateOnly {
		c.auditTopic(e, topic, err)
	}
	return err
}

// auditTopic completes e with the outcome of a change to the catalog, and writes it.
func (c *conn) auditTopic(e *audit.Entry, topic string, err error) {
	e.Object = c.session.Principal().Tenant + "/" + c.namespace + "/" + topic
	code, message := adminResult(err)
	if err != nil {
		e.Code, e.Error = kerr.TypedErrorForCode(code).Message, *message
	}
	switch {
	case e.Result == audit.Rejected, code == kerr.TopicAuthorizationFailed.Code:
		e.Result = audit.Rejected
	case err == nil:
		e.Result = audit.OK
	case code == kerr.RequestTimedOut.Code, code == kerr.UnknownServerError.Code:
		e.Result = audit.Unknown
	default:
		e.Result = audit.Failed
	}
	c.session.Audit(e)
}

// addChangedConfigs adds the topic settings that differ. It takes them from validated specs instead of the request, whose
// values could be anything.
func (c *conn) addChangedConfigs(changed *audit.Settings, before, after *catalog.StreamSpec) {
	old := make(map[string]string)
	for _, config := range c.topicConfigs(before) {
		old[config.Name] = orEmpty(config.Value)
	}
	for _, config := range c.topicConfigs(after) {
		if value := orEmpty(config.Value); value != old[config.Name] {
			changed.Add(config.Name, value)
		}
	}
}

// auditUnsent writes the audit line of a partition's request that failed before it became a call. The build function
// receives the partition's address.
func (c *conn) auditUnsent(topic string, partition int32, code int16, build func(wire.StreamRef, uint32) wire.ShardRequest) {
	if name, err := c.streamName(topic); err == nil && partition >= 0 {
		e := kerr.TypedErrorForCode(code)
		c.newCall(build(name.Ref(), uint32(partition))).AuditFailure(e.Message, e.Description)
	}
}
