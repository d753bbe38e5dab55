package service

import (
	"context"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// memberAuthorizerTimeout limits a heartbeat's wait for an external authorizer, so that the member's session does not
// expire. The review continues, and a later heartbeat uses its result.
const memberAuthorizerTimeout = 500 * time.Millisecond

// maxMemberDenials limits Session.memberDenials. A revoked member needs one entry.
const maxMemberDenials = 32

var _ = handle(TypedHandler[*wire.KafkaGroup]{Serve: serveKafkaGroup, locate: locateKafkaCoordinator, filter: filterKafkaGroups})

// coordinatorRoute takes the place of a stream in a redirect to the coordinator, which clients cache as a single shard.
var coordinatorRoute = stream.NewStream(stream.Name{}, "", 0, wire.RoutingJump, make([]stream.Place, 1))

func (s *Service) startKafkaGroups(ctx context.Context) {
	s.kafkaGroups = kafkagroups.NewCoordinator(s.Memory, s.KafkaStore, s.Log, s.Background, func() (uint64, bool) {
		other, term := s.LocateKafkaCoordinator()
		return term, other == nil && !s.Draining() // a shutdown rejects heartbeats, so it must not expire sessions
	})
	if !s.isRelay() {
		s.tasks.Go(func() { s.kafkaGroups.Run(ctx) })
		s.runPeriodically(ctx, kafkagroups.SweepInterval, s.kafkaSweeper(ctx))
		s.runPeriodically(ctx, inheritInterval, func(time.Time) { s.inheritAllKafkaOffsets(ctx) })
	}
}

// LocateKafkaCoordinator returns the broker that coordinates Kafka groups, and its term. It returns nil for this broker,
// and on a relay, which forwards every request.
func (s *Service) LocateKafkaCoordinator() (other *stream.Elsewhere, term uint64) {
	if s.KafkaCoordinator == nil {
		return nil, 0
	}
	return s.KafkaCoordinator()
}

func locateKafkaCoordinator(c *Call) error {
	other, _ := c.svc.LocateKafkaCoordinator()
	c.Location = Location{Stream: coordinatorRoute, Leader: other}
	return nil
}

// authorizeKafkaGroup checks the group's permission on each stream that a request names. The coordinator checks that
// those streams include the group's own or, if the request presents the secret ID of a member, that member's.
func (s *Session) authorizeKafkaGroup(m *wire.KafkaGroup) *stream.Error {
	if m.TenantID != s.principal.Tenant {
		return forbiddenTenant()
	}
	action, streams := auth.GroupConsume, slices.Concat(m.Member.Streams, m.Granted)
	switch m.Op {
	case wire.KafkaJoin, wire.KafkaSync, wire.KafkaHeartbeat, wire.KafkaCommit, wire.KafkaDescribe, wire.KafkaList:
	case wire.KafkaLeave:
		if m.Member.ID == "" {
			action = auth.GroupManage
		}
	case wire.KafkaDelete:
		action = auth.GroupManage
	default:
		return Errorf(wire.CodeForbidden, "no permission allows the operation %q on a Kafka group", Truncate(string(m.Op), 64))
	}
	target := wire.Target{Tenant: m.TenantID, Namespace: m.Namespace, Group: m.Group}
	if s.principal.Judged() && len(streams) > 0 {
		if e := s.reviewKafkaGroup(action, target, streams, kafkagroups.RenewsSession(m)); e != nil || m.Op != wire.KafkaJoin {
			return e
		}
		target.Name = streams[0]
		return s.AuthorizeStorage(action, target) // the catalog stores the members, even if their streams do not exist
	}
	for _, target.Name = range streams {
		if _, e := s.Authorize(action, target); e != nil {
			return e
		}
	}
	return nil
}

// reviewKafkaGroup returns an error unless the external authorizer allows an action on t's group for all streams. If the
// request renews a member's session, the last decision applies while the authorizer is slow or unavailable, and a
// deleted stream needs no permission.
func (s *Session) reviewKafkaGroup(action auth.Action, t wire.Target, streams []string, renews bool) *stream.Error {
	timeout := authorizerTimeout
	if renews {
		timeout = memberAuthorizerTimeout
	}
	permitted, e := s.decideEach(action, t.Namespace, streams, timeout)
	undecided := renews && e != nil && e.Code == wire.CodeShardUnavailable
	if e != nil && !undecided {
		return e
	}
	if action == auth.GroupConsume {
		s.forgetDenials(t.Namespace, permitted)
	}
	for _, t.Name = range streams {
		name := stream.Name{Tenant: t.Tenant, Namespace: t.Namespace, Stream: t.Name}
		if permitted[t.Name] || undecided && !slices.Contains(s.memberDenials, name) {
			continue
		}
		if renews {
			deleted, lookupErr := s.isDeleted(name)
			if deleted {
				continue
			}
			if s.rememberDenial(name); lookupErr != nil { // the member retries, whereas a denial would be fatal
				return lookupErr
			}
		}
		return notGrantedError(s.principal, action, &t)
	}
	if undecided { // like a subscription, a member keeps its permission while the authorizer is unavailable
		return nil
	}
	return s.joinTenant()
}

// rememberDenial adds a stream to s.memberDenials, and evicts the oldest one at the limit.
func (s *Session) rememberDenial(name stream.Name) {
	if !kafkagroups.ValidName(name.Namespace) || !kafkagroups.ValidName(name.Stream) || slices.Contains(s.memberDenials, name) {
		return
	}
	if len(s.memberDenials) == maxMemberDenials {
		s.memberDenials = slices.Delete(s.memberDenials, 0, 1)
	}
	s.memberDenials = append(s.memberDenials, name)
}

func (s *Session) forgetDenials(namespace string, permitted map[string]bool) {
	s.memberDenials = slices.DeleteFunc(s.memberDenials, func(n stream.Name) bool { return n.Namespace == namespace && permitted[n.Stream] })
}

// isDeleted reports whether a member's stream is known not to exist. The object that granted the permission is then
// unknown. It returns false for a client that could use the result to probe the streams of another tenant.
func (s *Session) isDeleted(name stream.Name) (bool, *stream.Error) {
	if name.Stream == wire.KafkaAnyStream || s.svc.Describe == nil || !s.ProtocolNamesMemberStreams && !s.principal.AtHome() {
		return false, nil
	}
	d, err := s.svc.Describe(name, nil)
	e := ignoreNotFound(err)
	return d.Shards == 0 && e == nil, e
}

// namedStreams returns the streams whose names a result would reveal.
func namedStreams(r *wire.KafkaGroupResult) []string {
	names := slices.AppendSeq(slices.Clone(r.Need), maps.Keys(r.Unread))
	for i := range r.Groups {
		names = append(names, r.Groups[i].Streams...)
	}
	return names
}

// filterKafkaGroups removes from a list the streams on which the session may neither consume nor manage the group, and
// then the groups without streams. It rejects a result that would name such a stream as needed.
func filterKafkaGroups(ctx context.Context, c *Call, response wire.Message) error {
	r, ok := response.(*wire.KafkaGroupResult)
	m := As[*wire.KafkaGroup](c.request)
	if !ok || kafkagroups.RenewsSession(m) { // such a result names only the member's own subscription
		return nil
	}
	p, actions := c.principal, []auth.Action{auth.GroupConsume, auth.GroupManage}
	permitted := make(map[string]bool)
	if p.Judged() { // an external authorizer decides for all groups of a stream
		if err := decideStreams(ctx, p, m.Namespace, namedStreams(r), actions, permitted); err != nil {
			return reviewError(err)
		}
	}
	hidden := func(group string) func(string) bool {
		return func(name string) bool {
			if p.Judged() {
				return !permitted[name]
			}
			return !slices.ContainsFunc(actions, func(action auth.Action) bool {
				d, err := p.DecideGroup(ctx, action, auth.Stream{Tenant: m.TenantID, Namespace: m.Namespace, Name: name}, group)
				return err == nil && d.Allowed
			})
		}
	}
	if slices.ContainsFunc(r.Need, hidden(m.Group)) {
		return Errorf(wire.CodeForbidden, "the Kafka group has a stream on which the token has no permission for the group")
	}
	maps.DeleteFunc(r.Unread, func(name string, _ []uint32) bool { return hidden(c.Target.Group)(name) })
	for i := range r.Groups {
		g := &r.Groups[i]
		g.Streams = slices.DeleteFunc(g.Streams, hidden(g.Group))
	}
	r.Groups = slices.DeleteFunc(r.Groups, func(g wire.KafkaGroupInfo) bool { return len(g.Streams) == 0 })
	return nil
}

func serveKafkaGroup(ctx context.Context, c *Call, m *wire.KafkaGroup) (wire.Message, error) {
	if code := kafkagroups.Validate(m); code != 0 {
		return &wire.KafkaGroupResult{Code: code}, nil
	}
	switch {
	case m.Op != wire.KafkaList && m.Op != wire.KafkaDelete:
		return c.svc.kafkaGroups.Serve(ctx, m), nil
	case !c.svc.catalogIsCurrent(ctx): // the search for offsets would omit the streams that the catalog lacks
		return &wire.KafkaGroupResult{Code: kafkagroups.CodeLoadInProgress}, nil
	case m.Op == wire.KafkaList:
		return c.svc.listKafkaGroups(ctx, m)
	default:
		return c.svc.deleteKafkaGroup(ctx, m)
	}
}

// allKafkaGroups combines the coordinator's groups with those that have offsets, or returns a Kafka error code.
func (s *Service) allKafkaGroups(ctx context.Context, m *wire.KafkaGroup, stored map[string]storedKafkaGroup) (map[string]wire.KafkaGroupInfo, int16) {
	ns := kafkagroups.Namespace{Tenant: m.TenantID, Namespace: m.Namespace}
	active, code := s.kafkaGroups.Active(ctx, ns, m.Group)
	all := s.kafkaGroups.Emptied(ns)
	maps.Copy(all, active)
	for name, g := range stored {
		info, known := all[name]
		if !known {
			if info.Group, info.State = name, kafkagroups.StateEmpty; g.hadMembers {
				info.ProtocolType = "consumer"
			}
		}
		info.Streams = withStreamsOf(active[name].Streams, g.shards)
		all[name] = info
	}
	return all, code
}

// listKafkaGroups returns the groups that have or recently had members, or have offsets on an available shard.
func (s *Service) listKafkaGroups(ctx context.Context, m *wire.KafkaGroup) (wire.Message, error) {
	stored, unread := s.storedKafkaGroups(ctx, m)
	all, code := s.allKafkaGroups(ctx, m, stored)
	if code != 0 {
		return &wire.KafkaGroupResult{Code: code}, nil
	}
	r := &wire.KafkaGroupResult{Partial: len(unread) > 0}
	if m.Group != "" {
		r.Unread = unread
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if m.Group == "" || m.Group == name {
			r.Groups = append(r.Groups, all[name])
		}
	}
	return r, nil
}

// withStreamsOf returns the sorted union of streams and the streams of the shards.
func withStreamsOf(streams []string, shards []shardRef) []string {
	for _, k := range shards {
		streams = append(streams, k.Stream)
	}
	slices.Sort(streams)
	return slices.Compact(streams)
}

// deleteKafkaGroup deletes all offsets of a group without members.
func (s *Service) deleteKafkaGroup(ctx context.Context, m *wire.KafkaGroup) (wire.Message, error) {
	stored, unread := s.storedKafkaGroups(ctx, m)
	all, code := s.allKafkaGroups(ctx, m, stored)
	info, exists := all[m.Group]
	switch need := kafkagroups.Need(m, info.Streams); {
	case code != 0:
		return &wire.KafkaGroupResult{Code: code}, nil
	case need != nil:
		return &wire.KafkaGroupResult{Need: need}, nil
	case exists && info.State != kafkagroups.StateEmpty:
		return &wire.KafkaGroupResult{Code: kafkagroups.CodeNonEmptyGroup}, nil
	case len(unread) > 0: // an offset that remained would bring the group back
		return &wire.KafkaGroupResult{Code: kafkagroups.CodeLoadInProgress}, nil
	case !exists:
		return &wire.KafkaGroupResult{Code: kafkagroups.CodeGroupNotFound}, nil
	}
	s.kafkaGroups.Forget(kafkagroups.Namespace{Tenant: m.TenantID, Namespace: m.Namespace}, m.Group)
	return &wire.KafkaGroupResult{}, eachShard(stored[m.Group].shards, func(k shardRef) error {
		_, err := s.GroupRequest(ctx, &wire.KafkaOffsetDelete{GroupRef: k.group(m.Group)})
		return err
	})
}
