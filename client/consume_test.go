package client

import (
	"errors"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"felix.dev/felix/broker/wire"
)

func TestPrefetchLimitCountsMetadata(t *testing.T) {
	q := newJobQueue(ConsumeConfig{Concurrency: 2})
	s, w := q.addShard(), q.addSlot()
	half := make([]byte, maxPrefetchBytes/2)
	d := Delivery{Metadata: &Metadata{Key: half, Headers: []Header{{"h", half}}}}
	q.turns = append(q.turns, s)
	q.admit(s, []job{{Delivery: d, shard: s, terms: &claimTerms{}, size: deliverySize(&d)}}, 1, 0)
	if len(s.turn) != 0 {
		t.Error("the shard may poll at the limit")
	}
	q.take(t.Context(), w)
	q.finish(w, result{}, 0)
	q.takeOutcomes(s)
	if s.unfinishedBytes != 0 || len(s.turn) != 1 {
		t.Errorf("%d bytes remain, and the shard has %d turns", s.unfinishedBytes, len(s.turn))
	}
}

func TestPrefetchIsHalfASecondOfWork(t *testing.T) {
	for took, want := range map[time.Duration]int{0: 3000, time.Millisecond: 1000, 100 * time.Millisecond: 10, 2 * time.Second: 0} {
		p := pace{concurrency: 2}
		for range 5000 {
			p.handled(took)
		}
		if got := p.prefetch(3000); got < want-1 || got > want {
			t.Errorf("with calls of %v, the prefetch is %d, want %d", took, got, want)
		}
	}
}

func TestOnlyNewRecordsCauseAPause(t *testing.T) {
	var p pace
	for range 100 {
		p.failed(1)
	}
	if fresh, retried := p.failed(1), p.failed(2); fresh != maxFailurePause || retried != 0 {
		t.Errorf("pauses of %v and %v", fresh, retried)
	}
	if !p.succeeded() || p.failed(1) != 0 {
		t.Error("a success did not end the slowdown")
	}
}

func TestReasonIsShortValidText(t *testing.T) {
	j := job{terms: &claimTerms{hasPolicy: true}}
	cause := errors.New("\xff" + strings.Repeat("é", wire.MaxGroupReason))
	reason := j.judge(GiveUp(cause), 0, false, nil).outcome.Reason
	if len(reason) != wire.MaxGroupReason-1 || !utf8.ValidString(reason) || !errors.Is(GiveUp(cause), cause) {
		t.Errorf("reason of %d bytes: %q", len(reason), reason)
	}
}
