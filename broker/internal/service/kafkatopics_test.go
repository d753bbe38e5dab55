package service

import (
	"context"
	"slices"
	"strconv"
	"testing"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/wire"
)

// batchAuthorizer decides only lists of at most 50 streams.
type batchAuthorizer struct {
	auth.Judge

	grants  map[string]auth.Action
	batches int
}

func (a *batchAuthorizer) JudgeStreams(_ context.Context, action auth.Action, all []auth.Stream) (allowed []bool, _ error) {
	if len(all) > 50 {
		return nil, auth.ErrTooManyStreams
	}
	a.batches++
	for _, s := range all {
		allowed = append(allowed, a.grants[s.Name] == action)
	}
	return allowed, nil
}

func TestTopicListIsAuthorizedInBatches(t *testing.T) {
	a := &batchAuthorizer{grants: map[string]auth.Action{"3": auth.StreamManage, "50": auth.StreamRead, "99": auth.StreamPublish}}
	topics := make([]wire.KafkaTopic, 100)
	for i := range topics {
		topics[i].Name = strconv.Itoa(i)
	}
	got, err := permittedTopics(t.Context(), auth.NewJudged("u", "t", "", a), "n", topics)
	if err != nil || a.batches != 6 || !slices.Equal(got, []wire.KafkaTopic{{Name: "3"}, {Name: "50"}, {Name: "99"}}) {
		t.Errorf("got %v, %v in %d batches", got, err, a.batches)
	}
}
