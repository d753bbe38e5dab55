package kafka

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/broker/wire"
)

const (
	// groupBatchTimeout is how long a request for several groups starts work on another. Clients retry the remaining groups.
	groupBatchTimeout = 10 * time.Second
	// classicGroupType is the type of the groups that use JoinGroup and SyncGroup.
	classicGroupType = "classic"
)

var (
	_ = handle(0, 5, (*conn).listGroups)
	_ = handle(0, 6, (*conn).describeGroups)
	_ = handle(0, 2, (*conn).deleteGroups)
)

func (c *conn) listGroups(req *kmsg.ListGroupsRequest) kmsg.Response {
	resp := kmsg.NewPtrListGroupsResponse()
	if !matchesFilter(req.TypesFilter, classicGroupType) {
		return resp
	}
	if _, self := c.coordinator(); !self { // clients ask every broker and concatenate the lists
		return resp
	}
	r := c.coordinate(c.groupRequest(wire.KafkaList, ""))
	resp.ErrorCode = r.Code
	if r.Partial && matchesFilter(req.StatesFilter, kafkagroups.StateEmpty) { // the coordinator knows all groups with members
		// An error would stop the monitors that list groups during an outage with earlier releases.
		c.svc.Log.Warn("a list of Kafka groups may omit empty groups because a shard is unavailable",
			slog.String("tenant", c.tenant), slog.String("namespace", c.namespace))
	}
	for _, g := range r.Groups {
		if matchesFilter(req.StatesFilter, g.State) {
			resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: g.Group, ProtocolType: g.ProtocolType, GroupState: g.State, GroupType: classicGroupType})
		}
	}
	return resp
}

// matchesFilter reports whether a filter of ListGroups is empty or contains value.
func matchesFilter(filter []string, value string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(s string) bool { return strings.EqualFold(s, value) })
}

// findGroup returns a group's entry in the result of a list, or an error code. A group that a complete list omits is dead.
func findGroup(r *wire.KafkaGroupResult, group string) (wire.KafkaGroupInfo, int16) {
	i, found := slices.BinarySearchFunc(r.Groups, group, func(g wire.KafkaGroupInfo, name string) int { return strings.Compare(g.Group, name) })
	if !found && r.Partial {
		return wire.KafkaGroupInfo{}, kerr.CoordinatorLoadInProgress.Code
	}
	if !found {
		return wire.KafkaGroupInfo{State: kafkagroups.StateDead}, r.Code
	}
	return r.Groups[i], 0
}

// lister returns a function that lists one group, or all if group is empty. It keeps the result, because a list queries
// every shard of the namespace.
func (c *conn) lister(group string) func() *wire.KafkaGroupResult {
	return sync.OnceValue(func() *wire.KafkaGroupResult { return c.coordinate(c.groupRequest(wire.KafkaList, group)) })
}

// describeGroup returns a group with its members, or an error code. It finds a group without members in the result of list.
func (c *conn) describeGroup(group string, list func() *wire.KafkaGroupResult) (wire.KafkaGroupInfo, int16) {
	r := c.coordinate(c.groupRequest(wire.KafkaDescribe, group))
	if r.Code != 0 || len(r.Info.Members) > 0 {
		return r.Info, r.Code
	}
	return findGroup(list(), group)
}

// memberBytes returns the size of the members' data in a description.
func memberBytes(members []wire.KafkaMember) (size int64) {
	for _, k := range members {
		size += int64(len(k.ID) + len(k.Instance) + len(k.ClientID) + len(k.Host) + len(k.Metadata) + len(k.Assignment))
	}
	return size
}

// distinct returns the names without repetitions, in their order.
func distinct(names []string) []string {
	seen := make(map[string]bool)
	return slices.DeleteFunc(names, func(name string) bool {
		repeated := seen[name]
		seen[name] = true
		return repeated
	})
}

func (c *conn) describeGroups(req *kmsg.DescribeGroupsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeGroupsResponse()
	names, only := distinct(req.Groups), ""
	if len(names) == 1 {
		only = names[0]
	}
	list := c.lister(only)
	var reserved int64
	defer func() { c.session.ReleaseResponse(reserved) }()
	for _, name := range names {
		info, code := c.describeGroup(name, list)
		if size := memberBytes(info.Members); size > 0 && c.session.ReserveResponse(size) != nil {
			info, code = wire.KafkaGroupInfo{}, kerr.CoordinatorLoadInProgress.Code
		} else {
			reserved += size
		}
		g := kmsg.NewDescribeGroupsResponseGroup()
		if g.Group, g.ErrorCode = name, code; code == 0 {
			g.State, g.ProtocolType, g.Protocol = info.State, info.ProtocolType, info.Protocol
		}
		if g.State == kafkagroups.StateDead && req.Version >= 6 {
			g.ErrorCode, g.ErrorMessage = kerr.GroupIDNotFound.Code, new("group "+name+" has neither members nor offsets")
		}
		for _, k := range info.Members {
			g.Members = append(g.Members, kmsg.DescribeGroupsResponseGroupMember{
				MemberID: k.ID, InstanceID: orNull(k.Instance), ClientID: k.ClientID, ClientHost: k.Host,
				ProtocolMetadata: k.Metadata, MemberAssignment: k.Assignment,
			})
		}
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

func (c *conn) deleteGroups(req *kmsg.DeleteGroupsRequest) kmsg.Response {
	resp := kmsg.NewPtrDeleteGroupsResponse()
	deadline := time.Now().Add(groupBatchTimeout)
	for _, name := range distinct(req.Groups) {
		code := kerr.CoordinatorLoadInProgress.Code
		if time.Now().Before(deadline) {
			code = c.coordinate(c.groupRequest(wire.KafkaDelete, name)).Code
		}
		resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: code})
	}
	return resp
}
