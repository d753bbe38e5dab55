package service

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// groupAuthorizer is a limitedAuthorizer that also decides single streams.
type groupAuthorizer struct {
	limitedAuthorizer

	hangs bool
}

func (a *groupAuthorizer) JudgeStream(ctx context.Context, action auth.Action, s auth.Stream) (auth.Decision, error) {
	allowed, err := a.JudgeStreams(ctx, action, []auth.Stream{s})
	return auth.Decision{Allowed: err == nil && allowed[0]}, err
}

func (a *groupAuthorizer) JudgeStreams(ctx context.Context, action auth.Action, all []auth.Stream) ([]bool, error) {
	if a.hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return a.limitedAuthorizer.JudgeStreams(ctx, action, all)
}

func numberedStreams(n int) (names []string) {
	for i := range n {
		names = append(names, strconv.Itoa(i))
	}
	return names
}

func codeOf(err error) wire.Code {
	if err == nil {
		return 0
	}
	return AsError(err).Code
}

func TestGroupListRespectsTheLimitOnReviews(t *testing.T) {
	grants := map[string]auth.Action{"3": auth.GroupManage, "20": auth.GroupConsume}
	for name, c := range map[string]struct {
		streams         []string
		onNamespace     auth.Action
		listed, reviews int
		code            wire.Code
	}{
		"at the limit":             {numberedStreams(50), auth.TenantManage, 2, 50 + 49, 0},
		"above the limit":          {numberedStreams(51), auth.TenantManage, 0, 0, wire.CodeLimitExceeded},
		"granted on the namespace": {numberedStreams(100), auth.GroupManage, 100, 0, 0},
	} {
		a := &groupAuthorizer{limitedAuthorizer: limitedAuthorizer{onNamespace: c.onNamespace, grants: grants}}
		s := newSession(t, Config{}, auth.NewJudged("u", "t", "", a))
		m := &wire.KafkaGroup{TenantID: "t", Namespace: "n", Op: wire.KafkaList}
		r := &wire.KafkaGroupResult{Groups: []wire.KafkaGroupInfo{{Group: "a", Streams: slices.Clone(c.streams)}, {Group: "b", Streams: c.streams}}}
		err := filterKafkaGroups(t.Context(), s.NewCall(Handlers[m.MessageType()], m, 0), r)
		if codeOf(err) != c.code || a.reviews != c.reviews || err == nil && (len(r.Groups) != 2 || len(r.Groups[1].Streams) != c.listed) {
			t.Errorf("%s: got error %v after %d reviews, and %+v", name, err, a.reviews, r.Groups)
		}
	}
}

func TestJoinRespectsTheLimitOnReviews(t *testing.T) {
	a := &groupAuthorizer{limitedAuthorizer: limitedAuthorizer{grants: make(map[string]auth.Action)}}
	for _, name := range numberedStreams(100) {
		a.grants[name] = auth.GroupConsume
	}
	s := newSession(t, Config{}, auth.NewJudged("u", "t", "", a))
	for _, c := range []struct {
		streams []string
		reviews int
		code    wire.Code
	}{
		{numberedStreams(50), 50, 0},
		{numberedStreams(51), 0, wire.CodeLimitExceeded},
		{[]string{"1", "denied"}, 2, wire.CodeForbidden},
	} {
		a.reviews = 0
		var code wire.Code
		if e := s.authorizeKafkaGroup(&wire.KafkaGroup{
			TenantID: "t", Namespace: "n", Group: "g", Op: wire.KafkaJoin, Member: wire.KafkaMember{Streams: c.streams}, Granted: c.streams,
		}); e != nil {
			code = e.Code
		}
		if code != c.code || a.reviews != c.reviews {
			t.Errorf("%d streams: got code %q after %d reviews", len(c.streams), code, a.reviews)
		}
	}
}

func TestMemberOutlastsAnAuthorizerOutageButNotARevocation(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a := &groupAuthorizer{limitedAuthorizer: limitedAuthorizer{grants: map[string]auth.Action{"s": auth.GroupConsume}}}
		s := newSession(t, Config{}, auth.NewJudged("u", "t", "", a))
		join := &wire.KafkaGroup{
			TenantID: "t", Namespace: "n", Group: "g", Op: wire.KafkaJoin, SessionMS: 7000, ProtocolType: "consumer",
			Member: wire.KafkaMember{Streams: []string{"s"}}, Protocols: []wire.KafkaBlob{{Name: "range"}},
		}
		send := func(m *wire.KafkaGroup) (*wire.KafkaGroupResult, error) {
			response, err := s.Request(t.Context(), m)
			if err != nil {
				return nil, err
			}
			if r := As[*wire.KafkaGroupResult](response); r.Code == 0 {
				return r, nil
			}
			return nil, errors.New("the coordinator rejected the request")
		}
		joined, err := send(join)
		testkit.Must(t, err)
		heartbeat := func(op wire.KafkaOp) error {
			m := &wire.KafkaGroup{TenantID: "t", Namespace: "n", Group: "g", Op: op, Member: wire.KafkaMember{ID: joined.MemberID}, Generation: 1}
			r, err := send(m)
			if err == nil && r.Need != nil {
				m.Granted = r.Need
				_, err = send(m)
			}
			return err
		}
		testkit.Must(t, heartbeat(wire.KafkaSync))
		a.hangs = true
		for range 10 {
			time.Sleep(3 * time.Second)
			testkit.Must(t, heartbeat(wire.KafkaHeartbeat))
		}
		if _, err := send(join); codeOf(err) != wire.CodeShardUnavailable {
			t.Errorf("a join during the outage: %v", err)
		}
		a.hangs, a.grants = false, nil
		time.Sleep(authorizerBackoff)
		if err := heartbeat(wire.KafkaHeartbeat); codeOf(err) != wire.CodeForbidden {
			t.Errorf("a heartbeat after the revocation: %v", err)
		}
	})
}

// wantGroupCode authorizes a request for some streams and checks the code of its error, which is 0 for none.
func wantGroupCode(t *testing.T, s *Session, want wire.Code, op wire.KafkaOp, streams ...string) {
	t.Helper()
	var code wire.Code
	if e := s.authorizeKafkaGroup(&wire.KafkaGroup{TenantID: "t", Namespace: "n", Group: "g", Op: op, Granted: streams}); e != nil {
		code = e.Code
	}
	if code != want {
		t.Errorf("%s for %v: got code %q, want %q", op, streams, code, want)
	}
}

func TestSlowReviewDoesNotUndoARevocation(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a := &groupAuthorizer{limitedAuthorizer: limitedAuthorizer{grants: map[string]auth.Action{"kept": auth.GroupConsume}}}
		s := newSession(t, Config{}, auth.NewJudged("u", "t", "", a))
		wantGroupCode(t, s, wire.CodeForbidden, wire.KafkaHeartbeat, "a")
		wantGroupCode(t, s, wire.CodeForbidden, wire.KafkaHeartbeat, "b") // members can share a session
		wantGroupCode(t, s, 0, wire.KafkaHeartbeat, "kept")
		a.hangs = true
		wantGroupCode(t, s, wire.CodeForbidden, wire.KafkaHeartbeat, "kept", "a")
		wantGroupCode(t, s, wire.CodeForbidden, wire.KafkaCommit, "b")
		wantGroupCode(t, s, 0, wire.KafkaHeartbeat, "kept")

		a.hangs, a.grants["a"] = false, auth.GroupConsume
		wantGroupCode(t, s, 0, wire.KafkaJoin, "a")
		a.hangs = true
		wantGroupCode(t, s, 0, wire.KafkaHeartbeat, "a")
		wantGroupCode(t, s, wire.CodeForbidden, wire.KafkaHeartbeat, "b")

		a.hangs = false
		for _, name := range numberedStreams(100) {
			wantGroupCode(t, s, wire.CodeForbidden, wire.KafkaHeartbeat, name)
		}
		if len(s.memberDenials) != maxMemberDenials {
			t.Errorf("the session stores %d denials", len(s.memberDenials))
		}
	})
}

func TestMemberNeedsNoPermissionOnADeletedStream(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a := &groupAuthorizer{limitedAuthorizer: limitedAuthorizer{grants: map[string]auth.Action{"kept": auth.GroupConsume}}}
		cfg := Config{Describe: func(name stream.Name, _ []string) (Description, error) {
			if name.Stream == "kept" || name.Stream == "revoked" {
				return Description{Shards: 1}, nil
			}
			if name.Stream == "unreachable" {
				return Description{}, Errorf(wire.CodeShardUnavailable, "upstream cannot be reached")
			}
			return Description{}, Errorf(wire.CodeNotFound, "there is no such stream")
		}}
		s := newSession(t, cfg, auth.NewJudged("u", "t", "t", a))
		for _, op := range []wire.KafkaOp{wire.KafkaHeartbeat, wire.KafkaSync, wire.KafkaCommit} {
			wantGroupCode(t, s, 0, op, "deleted", "kept")
			wantGroupCode(t, s, wire.CodeForbidden, op, "deleted", "revoked")
			wantGroupCode(t, s, wire.CodeForbidden, op, wire.KafkaAnyStream)
			wantGroupCode(t, s, wire.CodeShardUnavailable, op, "unreachable")
		}
		wantGroupCode(t, s, wire.CodeForbidden, wire.KafkaJoin, "deleted")

		foreign := newSession(t, cfg, auth.NewJudged("u", "t", "other", a)) // may not probe which streams exist
		wantGroupCode(t, foreign, wire.CodeForbidden, wire.KafkaHeartbeat, "deleted")
		foreign.ProtocolNamesMemberStreams = true
		wantGroupCode(t, foreign, 0, wire.KafkaHeartbeat, "deleted")
	})
}
