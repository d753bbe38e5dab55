package client

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
)

func TestPublishTimeoutNamesTheShard(t *testing.T) {
	key := []byte("order-1")
	manyShards := &routing{Shards: Shards{Count: 64}, known: true, fetchedAt: time.Now()}
	shard := manyShards.shard(&Message{Key: key})
	if shard == 0 {
		t.Fatal("shard of the key: got 0, want another shard than that of records without a key")
	}
	named := fmt.Sprintf("felix: publish to shard %d: ", shard)
	rejection := &Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: "not_ready", Message: "no leader"}
	const (
		rejected = "no leader (shard_unavailable, not_ready, retry)"
		unsent   = "the records could not be sent (shard_unavailable, retry): timed out after 1m0s"
		unknown  = "the records were sent but not acknowledged (unacknowledged, outcome_unknown): timed out after 1m0s"
	)
	tests := []struct {
		name                 string
		routing              *routing // nil for a record without a key
		attempts, unanswered int
		rejection            *Error
		lastErr, wantIs      error
		want                 string
	}{
		{"every attempt was rejected", manyShards, 2, 0, rejection, nil, ErrRetryable, named + rejected},
		{"no response", manyShards, 1, 1, nil, nil, ErrOutcomeUnknown, named + unknown},
		{
			"no response to the last attempt", manyShards, 2, 1, rejection, nil, ErrOutcomeUnknown,
			named + unknown + "; last response: felix: " + rejected + "; that applies to one attempt, and another attempt may be stored",
		},
		{"not sent", manyShards, 0, 0, nil, io.EOF, io.EOF, named + unsent + "; last failure: EOF"},
		{"not sent after a restart", manyShards, 0, 0, nil, &restartCause{io.EOF}, io.EOF, named + unsent + "; last failure: EOF"},
		{"no key", nil, 0, 0, nil, nil, ErrRetryable, "felix: publish to shard 0: " + unsent},
		{"the broker maps the key", &routing{Shards: Shards{Count: 1}, fetchedAt: time.Now()}, 1, 0, rejection, nil, ErrRetryable, "felix: " + rejected},
	}
	for _, tt := range tests {
		for _, cfg := range []PublisherConfig{{AtLeastOnce: true}, {Idempotent: true}} {
			t.Run(fmt.Sprintf("%s/idempotent=%t", tt.name, cfg.Idempotent), func(t *testing.T) {
				p, q := dryPublisher(cfg)
				defer p.stopDry()
				p.client.cfg.PublishTimeout = time.Minute
				m := Message{Payload: []byte("x")}
				p.routing = tt.routing
				if tt.routing != nil {
					m.Key = key
				}
				p.budget.TryAcquire(recordSize(&m, &wire.Attributes{}))
				pending, _ := q.add(&m, &wire.Attributes{})
				b := pending.batch
				b.sendCount, b.unresolved = tt.attempts, tt.unanswered
				b.rejection, q.lastErr = tt.rejection, tt.lastErr
				q.expire(time.Now())

				_, err := pending.Wait(t.Context())
				if !isA[*Error](err) || !errors.Is(err, tt.wantIs) {
					t.Fatalf("Wait: got %#v, want an *Error that matches %v", err, tt.wantIs)
				}
				if got := err.Error(); got != tt.want {
					t.Errorf("Wait:\n got %q\nwant %q", got, tt.want)
				}
			})
		}
	}
}

func TestEndedRetriesNameTheShard(t *testing.T) {
	p, q := dryPublisher(PublisherConfig{AtLeastOnce: true})
	defer p.stopDry()
	b := &batch{sendCount: 1, rejection: &Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Message: "no leader"}}
	const want = "felix: publish to shard 0: no leader (shard_unavailable, retry); retries ended: EOF"
	if got := q.failureFor(b, io.EOF).Error(); got != want {
		t.Errorf("fail a rejected batch:\n got %q\nwant %q", got, want)
	}
}
