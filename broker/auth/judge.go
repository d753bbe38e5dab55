package auth

import (
	"context"
	"errors"
	"time"
)

// Judge is an external authorizer for principals whose permissions are not in their token. Its methods may block or
// fail, so they are never called per publish.
type Judge interface {
	// JudgeStream decides whether the principal may perform action on a stream. The error is an *UndecidedError or a
	// context error.
	JudgeStream(ctx context.Context, action Action, s Stream) (Decision, error)
	// JudgeStreams returns one decision per stream, in order. It may also return ErrTooManyStreams.
	JudgeStreams(ctx context.Context, action Action, all []Stream) ([]bool, error)
	// JudgeCluster decides whether the principal may view the cluster or, if change is set, modify it.
	JudgeCluster(ctx context.Context, change bool) (Decision, error)
}

// Stream is the full name of the stream (or, for a cache action, the cache) that a permission check applies to.
type Stream struct{ Tenant, Namespace, Name string }

// Decision is the result of an authorization check.
type Decision struct {
	Allowed bool
	// Until is when the decision expires and must be checked again. Zero means never.
	Until time.Time
}

// UndecidedError reports that a token or permission could not be checked because the external authorizer was
// unavailable. The request can be retried.
type UndecidedError struct {
	// What names the thing that could not be checked: "token" or "permission".
	What string
	// RetryAfter is the suggested delay before a retry.
	RetryAfter time.Duration
	Err        error
}

// Error describes which check failed and why.
func (e *UndecidedError) Error() string {
	return "auth: the " + e.What + " could not be checked (retryable): " + e.Err.Error()
}

// Unwrap returns the cause.
func (e *UndecidedError) Unwrap() error { return e.Err }

// ErrTooManyStreams is returned by Judge.JudgeStreams if it would have to check too many streams individually.
var ErrTooManyStreams = errors.New("too many streams to check permissions individually: request fewer, or grant the permission on their whole namespaces")

// AsUndecided returns the UndecidedError in err's chain, or nil if there is none.
func AsUndecided(err error) *UndecidedError {
	e, _ := errors.AsType[*UndecidedError](err)
	return e
}

// NewJudged returns a principal whose permissions the given Judge decides. The tenant parameter is the session's
// tenant, and is empty for an HTTP bearer token. The home parameter is the tenant that the principal belongs to.
func NewJudged(subject, tenant, home string, judge Judge) *Principal {
	return &Principal{Subject: subject, Tenant: tenant, homeTenant: home, judge: judge}
}

// Judged reports whether a Judge authorizes the principal. If so, its permissions may change during a session, and
// Allows and AllowsStream always return false.
func (p *Principal) Judged() bool { return p != nil && p.judge != nil }

// AtHome reports whether the principal belongs to p.Tenant. This is always true for a token signed with a tenant's key.
func (p *Principal) AtHome() bool { return p != nil && (p.judge == nil || p.homeTenant == p.Tenant) }

// Home returns the tenant that the principal belongs to. It is empty for a Kubernetes user that is not a ServiceAccount.
func (p *Principal) Home() string {
	if p.Judged() {
		return p.homeTenant
	}
	return p.Tenant
}

// Decide returns whether the principal may perform action on a stream, and when that decision expires. Without a Judge,
// Decide is equivalent to AllowsStream. With a Judge, access is not restricted to p.Tenant.
func (p *Principal) Decide(ctx context.Context, action Action, s Stream) (Decision, error) {
	if !p.Judged() {
		return Decision{Allowed: p.AllowsStream(action, s.Tenant, s.Namespace, s.Name)}, nil
	}
	d, err := p.judge.JudgeStream(ctx, action, s)
	if action == StreamRead && err == nil && !d.Allowed { // a Judge need not know that StreamSubscribe implies StreamRead
		return p.judge.JudgeStream(ctx, StreamSubscribe, s)
	}
	return d, err
}

// DecideEach returns one decision per stream, in order.
func (p *Principal) DecideEach(ctx context.Context, action Action, all []Stream) ([]bool, error) {
	if p.Judged() {
		return p.judge.JudgeStreams(ctx, action, all)
	}
	allowed := make([]bool, len(all))
	for i, s := range all {
		allowed[i] = p.AllowsStream(action, s.Tenant, s.Namespace, s.Name)
	}
	return allowed, nil
}

// DecideStorage decides whether the principal may add data to the brokers, which is required in addition to action on s.
// The action is StreamManage or CacheManage to create s, or GroupConsume to join a Kafka group. The denial explains the
// missing grant, and is empty if none is missing. Only a Judge that has a method JudgeStorage with this signature denies.
func (p *Principal) DecideStorage(ctx context.Context, action Action, s Stream) (denial string, err error) {
	if j, ok := p.judge.(interface {
		JudgeStorage(context.Context, Action, Stream) (string, error)
	}); ok {
		return j.JudgeStorage(ctx, action, s)
	}
	return "", nil
}

// DecideCluster asks the principal's Judge whether the principal may view the cluster or, if change is set, modify it.
// A principal without a Judge is denied, because the admin server authorizes signed tokens itself.
func (p *Principal) DecideCluster(ctx context.Context, change bool) (Decision, error) {
	if !p.Judged() {
		return Decision{}, nil
	}
	return p.judge.JudgeCluster(ctx, change)
}

// DecideRevocations decides whether the principal may read the revocation list of p.Tenant, which requires a permission
// on the whole tenant. A Judge grants it through a method JudgeTenantRead, or by allowing to view the cluster.
func (p *Principal) DecideRevocations(ctx context.Context) (Decision, error) {
	if !p.Judged() {
		everyStream := StreamResource(p.Tenant, "*", "*") // only a wildcard matches an asterisk
		return Decision{
			Allowed: p.Allows(StreamRead, everyStream) || p.Allows(StreamManage, everyStream) || p.Allows(TenantManage, "tenant:"+p.Tenant),
		}, nil
	}
	if j, ok := p.judge.(interface {
		JudgeTenantRead(context.Context, string) (Decision, error)
	}); ok {
		if d, err := j.JudgeTenantRead(ctx, p.Tenant); err != nil || d.Allowed {
			return d, err
		}
	}
	return p.judge.JudgeCluster(ctx, false)
}
