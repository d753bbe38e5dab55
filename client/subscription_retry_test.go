package client

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/tokencache"
)

func TestRetryPolicy(t *testing.T) {
	failing := tokencache.New(func(context.Context) (string, error) { return "", errors.New("offline") }, "", "")
	_, noToken := failing.Get(t.Context())
	var (
		noDNS    = &ConnectError{Errs: []error{&net.DNSError{Err: "no such host", IsNotFound: true}}}
		notFound = &Error{Code: wire.CodeNotFound, Retry: wire.RetryAfter}
		noShard  = &Error{Code: wire.CodeInvalidRequest, Retry: wire.RetryFatal}
	)
	type attempt struct {
		at   time.Duration
		err  error
		want bool
	}
	for name, attempts := range map[string][]attempt{
		"DNS failure":          {{0, noDNS, true}, {time.Hour, noDNS, true}},
		"token source failure": {{0, noToken, true}, {time.Hour, noToken, true}},
		"forbidden":            {{0, &Error{Code: wire.CodeForbidden, Retry: wire.RetryFatal}, false}},
		"invalid token":        {{0, &Error{Code: wire.CodeUnauthenticated, Retry: wire.RetryFatal}, false}},
		"not found after an outage": {
			{0, notFound, true},
			{time.Second, noDNS, true},
			{time.Hour, notFound, true},
			{time.Hour + notFoundGrace, notFound, true},
			{time.Hour + notFoundGrace + 1, notFound, false},
		},
		"unknown shard": {{0, noShard, true}, {unknownShardGrace, noShard, true}, {unknownShardGrace + 1, noShard, false}},
	} {
		p, began := retryPolicy{tokens: failing, forever: true, shard: 1}, time.Now()
		for i, a := range attempts {
			if got := p.allows(a.err, began.Add(a.at)); got != a.want {
				t.Errorf("%s, attempt %d: retry is %v, want %v", name, i, got, a.want)
			}
		}
	}
}

func TestResumeTimeoutDefault(t *testing.T) {
	plain, device := &Client{}, &Client{cfg: Config{Device: true}}
	got := [3]time.Duration{plain.resumeTimeout(0), device.resumeTimeout(0), device.resumeTimeout(time.Minute)}
	if want := [3]time.Duration{DefaultResumeTimeout, ResumeForever, time.Minute}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
