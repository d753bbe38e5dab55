package admin

import (
	"context"
	"errors"
	"net/http"
	"testing"
)

// fakeGroups echoes its arguments.
type fakeGroups struct{}

func (fakeGroups) GroupSettings(context.Context, Name, string) (GroupSettings, error) {
	return GroupSettings{}, nil
}

func (fakeGroups) ApplyGroup(_ context.Context, _ Name, _ string, cfg GroupConfig) (GroupSettings, error) {
	return GroupSettings{GroupPolicy: cfg.GroupPolicy, Created: true}, nil
}

func (fakeGroups) UpdateGroup(_ context.Context, _ Name, _ string, cfg GroupConfig) (GroupSettings, error) {
	return GroupSettings{GroupPolicy: cfg.GroupPolicy}, nil
}

func (fakeGroups) DeadLetters(_ context.Context, _ Name, group string, q DeadLetterQuery) (DeadLetterList, error) {
	return DeadLetterList{DeadLetters: []DeadLetter{{Offset: q.From, Reason: group}}}, nil
}

func TestRecordsOfDeadLettersRequireManageAndSubscribe(t *testing.T) {
	h, _ := newClusterTestServer(t)
	name := named("s")
	const path = "/groups/g/dead-letters?records="
	for _, c := range []struct {
		permissions []string
		records     string
		want        int
	}{
		{[]string{"stream.manage:*"}, "false", http.StatusOK},
		{[]string{"stream.manage:*"}, "true", http.StatusForbidden},
		{[]string{"stream.manage:*", "stream.read:*"}, "true", http.StatusForbidden},
		{[]string{"stream.subscribe:*"}, "true", http.StatusForbidden},
		{[]string{"stream.manage:*", "stream.subscribe:*"}, "true", http.StatusOK},
		{[]string{"stream.manage:*", "stream.subscribe:*"}, "all", http.StatusBadRequest},
	} {
		if status, _, body := h.request(http.MethodGet, streamPath(name)+path+c.records, h.token(name.Tenant, c.permissions...), ""); status != c.want {
			t.Errorf("%+v: status %d: %s", c, status, body)
		}
	}
}

func TestGroupRoutesEscapeNamesAndRequireManage(t *testing.T) {
	h, _ := newClusterTestServer(t)
	name := named("s")
	for _, group := range []string{"..", "a/b c"} {
		list, err := h.client(name.Tenant, "stream.manage:*").DeadLetters(t.Context(), name, group, DeadLetterQuery{From: 7})
		if err != nil || list.DeadLetters[0] != (DeadLetter{Offset: 7, Reason: group}) {
			t.Errorf("%q: %+v, %v", group, list, err)
		}
	}
	_, err := h.client(name.Tenant, "stream.subscribe:*").ApplyGroup(t.Context(), name, "g", GroupConfig{})
	if e, ok := errors.AsType[*Error](err); !ok || e.Code != CodeForbidden {
		t.Errorf("a subscriber got %v", err)
	}
}
