package service

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/audit"
)

// managementActions are the permissions whose requests are audited.
var managementActions = []auth.Action{
	auth.StreamManage, auth.StreamTrim, auth.GroupManage, auth.CacheManage, auth.NamespaceManage, auth.TenantManage,
}

// auditActions names the actions of management requests. The action of any other is its message type.
var auditActions = map[string]string{
	"trim_before": "stream.trim", "group_configure": "group.configure", "group_delete": "group.delete", "group_seek": "group.seek",
	"group_discard": "group.discard", "group_redrive": "group.redrive", "group_resolve": "group.resolve", "group_sync": "group.sync",
	"kafka_offset_delete": "kafka_group.delete_offset", "kafka_offset_sweep": "kafka_group.sweep_offsets",
}

// unauditedFields are the fields of a request that the object repeats, or that contain a record's headers or keys.
var unauditedFields = []string{"tenant_id", "namespace", "stream", "group", "request_id", "headers", "check"}

// Audit writes an operation of the session's principal to the audit log. Call it on the session's goroutine.
func (s *Session) Audit(e *audit.Entry) { s.conn.audit(s.principal, e) }

func (c *Conn) audit(p *auth.Principal, e *audit.Entry) {
	e.Subject, e.Tenant, e.Remote, e.Protocol = p.Subject, p.Tenant, c.Remote, c.ProtocolName
	if e.Result == audit.Rejected {
		c.svc.Metrics.Sessions.ManagementRejected.Inc()
	}
	e.Write(c.ctx, c.svc.Log)
}

// audited reports whether this broker writes an audit line for the call. A peer has written the line of a call that it
// forwards. A relay has too, but any client can claim to be a relay, so that claim must not suppress a line.
func (c *Call) audited() bool {
	action := c.handler.Action
	if m, ok := c.request.(*wire.KafkaGroup); ok && (m.Op == wire.KafkaDelete || m.Op == wire.KafkaLeave && m.Member.ID == "") {
		action = auth.GroupManage
	}
	return slices.Contains(managementActions, action) && !c.session.conn.IsPeer()
}

// AuditFailure writes the audit line of a call that the protocol fails without running it, and checks the permission to
// choose the kind of line. Call it on the session's goroutine.
func (c *Call) AuditFailure(code, message string) {
	e := c.auditEntry()
	if e.Result, e.Code, e.Error = audit.Failed, code, message; c.authorize() != nil {
		e.Result = audit.Rejected
	}
	c.session.conn.audit(c.principal, e)
}

// auditRejection logs a management call that failed its permission check.
func (c *Call) auditRejection(denial *stream.Error) {
	if c.audited() {
		e := c.auditEntry()
		e.Result, e.Code, e.Error = audit.Rejected, denial.Code.String(), denial.Message
		c.session.conn.audit(c.principal, e)
	}
}

// audit writes the outcome of an authorized management call, unless the client must send the request again to get one.
func (c *Call) audit(response wire.Message, err error) {
	if !c.audited() || errors.Is(err, ErrRedirect) {
		return
	}
	e := c.auditEntry()
	e.Result = audit.OK
	switch r := response.(type) {
	case *wire.TrimOK:
		e.Settings.Add("oldest", r.Oldest)
	case *wire.PublishRefused:
		e.Result, e.Code, e.Error = audit.Failed, "offset_mismatch", "the shard does not end at the expected offset"
	case *wire.KafkaGroupResult:
		if r.Need != nil {
			return
		} else if r.Code != 0 {
			e.Result, e.Code = audit.Failed, "kafka_error_"+strconv.Itoa(int(r.Code))
		}
	}
	if err != nil {
		cause := classify(err, false)
		e.Result, e.Code, e.Error = audit.Failed, cause.Code.String(), cause.Message
		// A leader reports the unknown outcome of a repeatable request as retryable.
		if cause.Retry == wire.RetryOutcomeUnknown || c.Target.Repeatable && cause.Retry == wire.RetryNow {
			e.Result = audit.Unknown
		}
	}
	if m, ok := c.request.(*wire.KafkaGroup); ok && e.Result != audit.OK && len(m.Granted)+len(m.Member.Streams) == 0 {
		e.Result = audit.Rejected // the request named no stream, so it needed no permission
	}
	c.session.conn.audit(c.principal, e)
}

func (c *Call) auditEntry() *audit.Entry {
	t, e := &c.Target, new(audit.Entry)
	if claimed, ok := strings.CutPrefix(c.subject, c.principal.Subject+" for "); ok {
		e.ForwardedFor = claimed
	}
	if m, ok := c.request.(*wire.KafkaGroup); ok { // its other fields include a member's secret ID
		e.Action, e.Object = "kafka_group.delete", m.TenantID+"/"+m.Namespace+"/"+m.Group
		if m.Op == wire.KafkaLeave {
			e.Action = "kafka_group.remove_member"
			e.Settings.Add("instance", m.Member.Instance)
		}
		return e
	}
	if e.Action = auditActions[c.request.MessageType()]; e.Action == "" {
		e.Action = c.request.MessageType()
	}
	if e.Object = t.Tenant + "/" + t.Namespace + "/" + t.Name; t.Group != "" {
		e.Object += "/" + t.Group
	}
	e.Settings.AddFields(c.request, unauditedFields...)
	return e
}
