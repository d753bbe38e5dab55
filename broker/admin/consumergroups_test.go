package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"testing"
)

// groupsOnStreams has a group with a lag of 3 on each stream.
type groupsOnStreams []Name

func (s groupsOnStreams) ConsumerGroups(ctx context.Context, allowed StreamFilter) (list ConsumerGroupList, err error) {
	names, err := allowed(ctx, slices.Clone(s))
	for _, name := range names {
		list.Groups = append(list.Groups, ConsumerGroup{Name: name, Group: "g", Shards: []ConsumerGroupShard{{Lag: 1}, {Lag: 2}}})
	}
	return list, err
}

func TestConsumerGroupsAreFilteredAndAuthorized(t *testing.T) {
	h := newTestServer(t, func(c *Config) {
		c.ConsumerGroups = groupsOnStreams{named("a"), named("b"), {Tenant: "other", Namespace: "default", Stream: "a"}}
	})
	token := h.token(named("a").Tenant, "stream.manage:*")
	for query, want := range map[string]uint64{"": 6, "stream=a": 3, "group=x": 0, "tenant=other": 0} {
		_, _, body := h.request(http.MethodGet, "/v1/consumer-groups?"+query, token, "")
		var list ConsumerGroupList
		if err := json.Unmarshal([]byte(body), &list); err != nil || list.Groups == nil || list.Lag != want {
			t.Errorf("%q: %s, want a lag of %d", query, body, want)
		}
	}
}
