package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"time"

	"felix.dev/felix/broker/wire"
)

// fallbackPolicy is the policy that Consume applies if the broker has none. It equals the broker's default policy.
var fallbackPolicy = GroupPolicy{MaxAttempts: 15, Backoff: time.Second, MaxBackoff: time.Minute, Visibility: 30 * time.Second}

// claimTerms describes the claims of one poll.
type claimTerms struct {
	hasPolicy  bool // the broker applies the group's policy and accepts the actions of wire.FeatureHiGroupPolicy
	keepsBlame bool // the broker may be unable to undo a suspect's start action
	ordered    bool
	visibility time.Duration
}

// job is a claimed record that is passed to a handler. With a run, Delivery advances under jobQueue.mu.
type job struct {
	Delivery
	shard *shardQueue
	terms *claimTerms
	size  int     // bytes of the payloads and metadata
	run   *keyRun // nil for a single record
	// suspect is set if the broker reported that the record may have crashed a consumer. Its handler runs alone, after
	// the broker has recorded the start, so that a crash counts against this record only. See isolationTime.
	suspect bool

	// renewal is the extension in flight. Only the shard's settleLoop uses it.
	renewal wire.GroupRange

	// The remaining fields are guarded by jobQueue.mu.
	claimedAt time.Time // when the broker last confirmed the claim
	deadline  uint64    // the claim's wire.GroupRange.Deadline, or 0 if the broker reported none
	queuedAt  time.Time
	blame     blame
	renewing  bool
	done      bool
}

// risky reports whether a crash before the handler starts would bring the record close to becoming a dead letter. A
// broker without policies counts every delivery, so such records are not prefetched.
func (j *job) risky() bool { return !j.terms.hasPolicy && j.Attempts > 2 }

func (j *job) outcome(action wire.GroupAction) wire.GroupRange {
	return wire.GroupRange{Action: action, Offset: j.Offset, Count: 1, Attempts: j.Attempts}
}

// headerOverhead is the size of a Header, which dominates a record of many small headers.
const headerOverhead = 40

func deliverySize(d *Delivery) int {
	n := len(d.Payload)
	if m := d.Metadata; m != nil {
		n += len(m.Key) + len(m.Publisher) + headerOverhead*len(m.Headers)
		for _, h := range m.Headers {
			n += len(h.Name) + len(h.Value)
		}
	}
	return n
}

// result is what a handler call means for the record and for the consumer's pace.
type result struct {
	outcome           wire.GroupRange
	succeeded, failed bool
}

// judge converts a handler's error to a result. stopping reports that Consume's context has ended, and cancelled is the
// cause with which the handler's context was cancelled, or nil.
func (j *job) judge(err error, retryDelay time.Duration, stopping bool, cancelled error) result {
	if err == nil {
		r := result{outcome: j.outcome(wire.GroupActionAck), succeeded: true}
		if !j.terms.ordered { // in an ordered group, a late acknowledgement must not start the key's next record
			r.outcome.Attempts = 0
		}
		return r
	}
	d, decided := errors.AsType[*decision](err)
	if cancelled != nil || stopping && !decided {
		return result{outcome: j.outcome(wire.GroupActionRelease)}
	}
	r := result{outcome: j.outcome(wire.GroupActionRetry), failed: retryDelay == 0}
	switch {
	case decided && d.giveUp:
		r.outcome.Action, r.failed, retryDelay = wire.GroupActionGiveUp, false, 0
	case decided:
		r.failed, retryDelay = r.failed && d.err != nil, max(d.delay, time.Millisecond)
	case retryDelay == 0 && !j.terms.hasPolicy:
		retryDelay = min(fallbackPolicy.Backoff<<min(j.Attempts-1, 16), fallbackPolicy.MaxBackoff)
		retryDelay -= rand.N(retryDelay / 5) //nolint:gosec // jitter
	}
	r.outcome.Millis = ceilMillis(retryDelay)
	if j.terms.hasPolicy {
		r.outcome.Reason = shortenReason(err.Error())
	} else if r.outcome.Action == wire.GroupActionRetry {
		r.outcome.Action = wire.GroupActionNack
	}
	return r
}

// shortenReason returns at most wire.MaxGroupReason bytes of valid UTF-8.
func shortenReason(text string) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	return strings.ToValidUTF8(text[:min(len(text), wire.MaxGroupReason)], "")
}

// appendRange appends r, which covers one record, to ranges. It merges r into the last range if possible.
func appendRange(ranges []wire.GroupRange, r wire.GroupRange) []wire.GroupRange {
	if n := len(ranges); n > 0 {
		last := &ranges[n-1]
		if last.Action == r.Action && last.Attempts == r.Attempts && last.Millis == r.Millis && last.Reason == r.Reason &&
			last.Deadline == r.Deadline && last.Offset+uint64(last.Count) == r.Offset && last.Count < wire.MaxGroupBatch {
			last.Count++
			return ranges
		}
	}
	return append(ranges, r)
}

// handleLoop runs one handler call at a time until the queue stops. Handlers' contexts derive from handlers.
func (k *consumer) handleLoop(ctx, handlers context.Context, handle func(context.Context, Delivery) error) {
	w := k.queue.addSlot()
	for j := k.queue.take(handlers, w); j != nil; j = k.queue.take(handlers, w) {
		r := result{outcome: j.outcome(wire.GroupActionRelease)}
		if k.prepare(ctx, w.ctx, j) {
			err := handle(w.ctx, j.Delivery)
			r = j.judge(err, k.cfg.RetryDelay, ctx.Err() != nil, w.ctx.Err())
		}
		pause, recovered := k.queue.finish(w, r, time.Since(w.startedAt))
		if j.suspect {
			select { // the next handler may crash, which must not count against this record
			case <-k.queue.confirm(j.shard):
			case <-time.After(j.terms.visibility):
			case <-ctx.Done():
			}
		}
		if pause > 0 {
			select {
			case <-time.After(pause):
			case <-recovered:
			case <-ctx.Done():
			}
		}
	}
}

// prepare reports whether a job's handler may start. If the record may crash the process, prepare first waits until the
// broker has the outcomes of earlier records.
func (k *consumer) prepare(ctx, claim context.Context, j *job) bool {
	var confirmed <-chan map[uint64]int
	switch {
	case ctx.Err() != nil:
		return false
	case j.suspect:
		confirmed = k.queue.confirm(j.shard, k.queue.requestBlame(j)...)
		defer k.queue.recordBlame(j)
	case j.risky():
		confirmed = k.queue.confirm(j.shard)
	default:
		return true
	}
	select {
	case stale := <-confirmed:
		return stale[j.Offset] == 0
	case <-claim.Done():
	case <-ctx.Done():
	}
	return false
}
