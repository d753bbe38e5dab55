package service

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/wire"
)

// limitedAuthorizer reviews at most 50 streams of a list individually.
type limitedAuthorizer struct {
	auth.Judge

	onNamespace auth.Action
	grants      map[string]auth.Action
	reviews     int
}

func (a *limitedAuthorizer) JudgeStreams(_ context.Context, action auth.Action, all []auth.Stream) (allowed []bool, _ error) {
	if action == a.onNamespace {
		return slices.Repeat([]bool{true}, len(all)), nil
	}
	if len(all) > 50 {
		return nil, auth.ErrTooManyStreams
	}
	for _, s := range all {
		a.reviews++
		allowed = append(allowed, a.grants[s.Name] == action)
	}
	return allowed, nil
}

func TestTopicListRespectsTheLimitOnReviews(t *testing.T) {
	grants := map[string]auth.Action{"3": auth.StreamManage, "20": auth.StreamRead, "49": auth.StreamPublish}
	for name, c := range map[string]struct {
		topics          int
		onNamespace     auth.Action
		listed, reviews int
		err             error
	}{
		"at the limit":               {50, auth.TenantManage, 3, 50 + 49 + 48, nil},
		"above the limit":            {51, auth.TenantManage, 0, 0, auth.ErrTooManyStreams},
		"granted on the whole scope": {100, auth.StreamManage, 100, 0, nil},
	} {
		a := &limitedAuthorizer{onNamespace: c.onNamespace, grants: grants}
		topics := make([]wire.KafkaTopic, c.topics)
		for i := range topics {
			topics[i].Name = strconv.Itoa(i)
		}
		got, err := permittedTopics(t.Context(), auth.NewJudged("u", "t", "", a), "n", topics)
		if !errors.Is(err, c.err) || len(got) != c.listed || a.reviews != c.reviews {
			t.Errorf("%s: got %d topics and error %v after %d reviews", name, len(got), err, a.reviews)
		}
	}
}
