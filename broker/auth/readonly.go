package auth

import (
	"context"
	"time"
)

// GrantsOnlyReads reports whether the token grants no action besides StreamRead, StreamSubscribe and CacheRead. It does not
// consult a Judge.
func (p *Principal) GrantsOnlyReads() bool {
	for granted := range p.grants {
		if granted != StreamRead && granted != StreamSubscribe && granted != CacheRead {
			return false
		}
	}
	return true
}

// ReadOnly returns a principal with p's identity whose only permission is StreamRead on s. It has that permission only
// while p has it, and only for the keys that p may read. Its access ends at the given time, or earlier with p's.
func (p *Principal) ReadOnly(s Stream, until time.Time) *Principal {
	narrow := &Principal{Subject: p.Subject, Tenant: p.Tenant, Expires: p.Expires, homeTenant: p.homeTenant}
	if p.Expires.IsZero() || until.Before(p.Expires) {
		narrow.Expires = until
	}
	if p.Judged() {
		narrow.judge = readOnlyJudge{p, s}
	} else if p.AllowsStream(StreamRead, s.Tenant, s.Namespace, s.Name) {
		// The pattern is not compiled from the name, so that an asterisk in the name is not a wildcard.
		only := pattern{first: StreamResource(s.Tenant, s.Namespace, s.Name), exact: true}
		narrow.grants = grants{StreamRead: {{pattern: only}}}
	} else {
		only := pattern{first: keyParent(s), exact: true}
		narrow.grants = grants{}
		for _, keys := range p.GrantedKeys(StreamRead, s) {
			narrow.grants[StreamRead] = append(narrow.grants[StreamRead], grant{pattern: only, parent: only, keys: &keys})
		}
	}
	lifetime := Lifetime{Until: until, Now: time.Now}
	if p.lifetime != nil {
		if lifetime = *p.lifetime; until.Before(lifetime.Until) {
			lifetime.Until = until
		}
	}
	return narrow.WithLifetime(lifetime)
}

// readOnlyJudge denies everything except StreamRead on one stream, which the original principal's Judge decides.
type readOnlyJudge struct {
	original *Principal
	stream   Stream
}

// JudgeStream implements Judge.
func (j readOnlyJudge) JudgeStream(ctx context.Context, action Action, s Stream) (Decision, error) {
	if action != StreamRead || s != j.stream {
		return Decision{}, nil
	}
	return j.original.Decide(ctx, action, s)
}

// JudgeStreams implements Judge.
func (j readOnlyJudge) JudgeStreams(ctx context.Context, action Action, all []Stream) ([]bool, error) {
	allowed := make([]bool, len(all))
	for i, s := range all {
		d, err := j.JudgeStream(ctx, action, s)
		if err != nil {
			return nil, err
		}
		allowed[i] = d.Allowed
	}
	return allowed, nil
}

// JudgeCluster implements Judge.
func (readOnlyJudge) JudgeCluster(context.Context, bool) (Decision, error) { return Decision{}, nil }
