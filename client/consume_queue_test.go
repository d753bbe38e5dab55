package client

import (
	"testing"
	"time"
)

func TestFastHandlersFinishTheQueueBeforeTheNextPoll(t *testing.T) {
	const prefetch = 100
	for _, c := range []struct {
		handlerTime time.Duration
		want        int // records in the next poll
	}{{time.Microsecond, prefetch}, {time.Millisecond, prefetch/4 + 1}} {
		q := newJobQueue(ConsumeConfig{Concurrency: 1, MaxPrefetch: prefetch})
		s, w := q.addShard(), q.addSlot()
		for range prefetch {
			q.pace.handled(c.handlerTime)
		}
		jobs := make([]job, prefetch+1)
		for i := range jobs {
			jobs[i] = job{shard: s, terms: &claimTerms{hasPolicy: true, visibility: time.Minute}}
		}
		q.admit(s, jobs, len(jobs), 0)
		q.turns = append(q.turns, s)
		for len(s.turn) == 0 && len(q.jobs) > 0 {
			j := q.take(t.Context(), w)
			q.finish(w, j.judge(nil, 0, false, nil), c.handlerTime)
		}
		select {
		case turn := <-s.turn:
			if turn.records != c.want {
				t.Errorf("%v per record: polled for %d records, want %d", c.handlerTime, turn.records, c.want)
			}
		default:
			t.Errorf("%v per record: the queue is empty and no poll started", c.handlerTime)
		}
	}
}

func TestReleaseDuringAnExtensionNamesTheNewDeadline(t *testing.T) {
	q := newJobQueue(ConsumeConfig{Concurrency: 1})
	s := q.addShard()
	q.admit(s, []job{{shard: s, terms: &claimTerms{visibility: time.Minute}, deadline: 1}}, 1, 0)
	s.renewals, q.jobs[0].renewing = q.jobs, true
	extending := q.takeRenewals(s)
	q.stop()
	q.renewed(extending, nil, 2)
	if got := q.takeOutcomes(s).ranges; len(got) != 1 || got[0].Deadline != 2 {
		t.Errorf("got %+v, want a release with deadline 2", got)
	}
}
