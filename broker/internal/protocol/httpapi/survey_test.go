package httpapi

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/shardplan"
)

// The first survey began before the other callers arrived, so it can lack a write that precedes their requests.
func TestResponsesShareOnlyASurveyThatBeganAfterThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queues surveyQueues
		budget, runs := memory.New(1<<30, nil), 0
		run := func() (*survey, error) {
			runs++
			s := newSurvey(budget)
			time.Sleep(time.Second)
			return s, s.add(&shardplan.Layout{Shards: 2}, 0, 0, &wire.Attributes{Keyed: true})
		}
		results := make([]*survey, 10)
		var callers sync.WaitGroup
		for i := range results {
			callers.Go(func() { results[i], _ = queues.do(t.Context(), surveyID{}, run) })
			synctest.Wait()
		}
		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := queues.do(impatient, surveyID{}, run); !errors.Is(err, errSurveyAbandoned) {
			t.Errorf("waiting beyond the deadline: got %v, want %v", err, errSurveyAbandoned)
		}
		callers.Wait()
		if runs != 2 || results[0] == results[1] || results[1] != results[9] {
			t.Errorf("10 callers: got %d surveys and the results %v, want one for the first caller and one for the others", runs, results)
		}
		for _, s := range results {
			s.release()
		}
		if used := budget.Used(memory.Subscriptions); used != 0 || len(queues.queues) != 0 {
			t.Errorf("after release: got %d bytes and %d queues, want none", used, len(queues.queues))
		}
	})
}

func TestSurveyIsAbandonedBeyondItsShareOfMemory(t *testing.T) {
	const limit = 64 << 10
	budget := memory.New(limit*newestShare, nil)
	s := newSurvey(budget)
	var err error
	for key := 0; err == nil && key < limit; key++ {
		err = s.add(&shardplan.Layout{Shards: 2}, 0, uint64(key), &wire.Attributes{Keyed: true, Key: fmt.Append(nil, key)})
	}
	if used := budget.Used(memory.Subscriptions); !errors.Is(err, errSurveyAbandoned) || used != limit {
		t.Errorf("adding keys: got %v with %d bytes charged, want %v with %d", err, used, errSurveyAbandoned, limit)
	}
}

func TestEventIDKeepsItsRankedMark(t *testing.T) {
	for text, want := range map[string]bool{
		"042,7" + testTag: true, "00,7" + testTag: true, ",07~9" + testTag: true,
		"42,7" + testTag: false, "0,7" + testTag: false, "0~5,7" + testTag: false, "0" + testTag: false, "0,7": false,
	} {
		id, ok := parseEventID(text)
		if got := string(id.append(nil)); !ok || id.ranked != want || got != text {
			t.Errorf("parsing %q: got %q with ranked %t, want the same text with ranked %t", text, got, id.ranked, want)
		}
	}
}
