package kafka

import (
	"bytes"
	"cmp"
	"log/slog"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/broker/wire"
)

// consumerProtocol is the protocol type of consumers, whose metadata starts with their topics.
const consumerProtocol = "consumer"

var (
	_ = handle(0, 9, (*conn).joinGroup)
	_ = handle(0, 5, (*conn).syncGroup)
	_ = handle(0, 4, (*conn).heartbeat)
	_ = handle(0, 5, (*conn).leaveGroup)
)

// subscribedStreams returns the streams on which a joining member needs the group's permission.
func subscribedStreams(req *kmsg.JoinGroupRequest) (streams []string) {
	if req.ProtocolType == consumerProtocol {
		for _, p := range req.Protocols {
			r := kbin.Reader{Src: p.Metadata}
			r.Int16() // the version
			for n := r.ArrayLen(); n > 0 && r.Ok(); n-- {
				if topic := r.String(); validTopic(topic) {
					streams = append(streams, topic)
				}
			}
		}
	}
	if len(streams) == 0 {
		return []string{wire.KafkaAnyStream}
	}
	slices.Sort(streams)
	return slices.Clone(slices.Compact(streams))
}

func (c *conn) joinGroup(req *kmsg.JoinGroupRequest) kmsg.Response {
	m := c.memberRequest(wire.KafkaJoin, req.Group, req.MemberID, req.InstanceID, 0)
	host, _, _ := net.SplitHostPort(c.client.Remote)
	m.Member.Host, m.Member.Streams = "/"+host, subscribedStreams(req)
	m.Member.ClientID = service.Truncate(strings.ToValidUTF8(c.header.clientID, "?"), kafkagroups.MaxNameBytes-len("..."))
	m.ProtocolType, m.SessionMS, m.RebalanceMS, m.RequireID = req.ProtocolType, req.SessionTimeoutMillis, req.RebalanceTimeoutMillis, req.Version >= 4
	for _, p := range req.Protocols { // the coordinator retains the metadata, which must not pin the request's frame
		m.Protocols = append(m.Protocols, wire.KafkaBlob{Name: p.Name, Data: bytes.Clone(p.Metadata)})
	}
	r, resp := c.coordinate(m), kmsg.NewPtrJoinGroupResponse()
	if r.Code == 0 && req.MemberID == "" && kafkagroups.MayHaveReplacedLeader(m.Member.Instance, r) {
		r, resp.SkipAssignment = c.resumeLeadership(m, r, req.Version >= 9)
	}
	if resp.ErrorCode, resp.MemberID = r.Code, cmp.Or(r.MemberID, req.MemberID); r.Code != 0 {
		return resp
	}
	c.logReason("a member joined a Kafka group", req.Group, r.MemberID, req.Reason)
	resp.Generation, resp.LeaderID, resp.ProtocolType, resp.Protocol = r.Info.Generation, r.Info.Leader, &r.Info.ProtocolType, &r.Info.Protocol
	for _, k := range r.Info.Members {
		resp.Members = append(resp.Members, kmsg.JoinGroupResponseMember{MemberID: k.ID, InstanceID: orNull(k.Instance), ProtocolMetadata: k.Metadata})
	}
	return resp
}

// logReason logs why a member joined or left, if the client has specified that (KIP-800).
func (c *conn) logReason(message, group, member string, reason *string) {
	if text := orEmpty(reason); text != "" {
		c.svc.Log.Info(message, slog.String("group", c.session.Principal().Tenant+"/"+c.namespace+"/"+group), slog.String("member", member),
			slog.String("reason", service.Truncate(text, maxLoggedBytes)))
	}
}

func (c *conn) syncGroup(req *kmsg.SyncGroupRequest) kmsg.Response {
	m := c.memberRequest(wire.KafkaSync, req.Group, req.MemberID, req.InstanceID, req.Generation)
	m.ProtocolType, m.Protocol = orEmpty(req.ProtocolType), orEmpty(req.Protocol)
	for _, a := range req.GroupAssignment {
		m.Assignments = append(m.Assignments, wire.KafkaBlob{Name: a.MemberID, Data: bytes.Clone(a.MemberAssignment)})
	}
	r, resp := c.coordinate(m), kmsg.NewPtrSyncGroupResponse()
	resp.ErrorCode, resp.MemberAssignment = r.Code, r.Assignment
	resp.ProtocolType, resp.Protocol = orNull(r.Info.ProtocolType), orNull(r.Info.Protocol)
	return resp
}

func (c *conn) heartbeat(req *kmsg.HeartbeatRequest) kmsg.Response {
	resp := kmsg.NewPtrHeartbeatResponse()
	resp.ErrorCode = c.coordinate(c.memberRequest(wire.KafkaHeartbeat, req.Group, req.MemberID, req.InstanceID, req.Generation)).Code
	return resp
}

func (c *conn) leaveGroup(req *kmsg.LeaveGroupRequest) kmsg.Response {
	resp := kmsg.NewPtrLeaveGroupResponse()
	if req.Version < 3 {
		resp.ErrorCode = c.coordinate(c.memberRequest(wire.KafkaLeave, req.Group, req.MemberID, nil, 0)).Code
		return resp
	}
	for _, k := range req.Members {
		code := c.coordinate(c.memberRequest(wire.KafkaLeave, req.Group, k.MemberID, k.InstanceID, 0)).Code
		if code != 0 && code != kerr.UnknownMemberID.Code && code != kerr.FencedInstanceID.Code {
			resp.ErrorCode, resp.Members = code, nil
			break
		}
		if code == 0 {
			c.logReason("a member left a Kafka group", req.Group, cmp.Or(k.MemberID, orEmpty(k.InstanceID)), k.Reason)
		}
		resp.Members = append(resp.Members, kmsg.LeaveGroupResponseMember{MemberID: k.MemberID, InstanceID: k.InstanceID, ErrorCode: code})
	}
	return resp
}
