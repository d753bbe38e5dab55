package auth

import (
	"context"
	"errors"
	"time"
)

// Judge decides for principals whose permissions are not in their token. Asking may
// take time and may fail; it is never done for each publish.
type Judge interface {
	// JudgeStream says whether the principal may do action on a stream. An error
	// is an *UndecidedError, or the context's.
	JudgeStream(ctx context.Context, action Action, s Stream) (Decision, error)
	// JudgeStreams says it for many streams at once, in their order. The error may
	// also be ErrTooManyStreams.
	JudgeStreams(ctx context.Context, action Action, all []Stream) ([]bool, error)
	// JudgeCluster says whether the principal may look at the cluster, or change it.
	JudgeCluster(ctx context.Context, change bool) (Decision, error)
}

// Stream is the name of a stream.
type Stream struct{ Tenant, Namespace, Name string }

// Decision is a judge's answer.
type Decision struct {
	Allowed bool
	// Until is when the answer is to be asked for again. Zero: it does not change.
	Until time.Time
}

// UndecidedError says that a token or a permission could not be checked, because who
// knows could not be asked. Nothing was decided: asking again later helps.
type UndecidedError struct {
	// What could not be found out: "token" or "permission".
	What string
	// RetryAfter is when it is worth asking again.
	RetryAfter time.Duration
	Err        error
}

// Error says what could not be found out, and why.
func (e *UndecidedError) Error() string {
	return "auth: the " + e.What + " could not be checked (retryable): " + e.Err.Error()
}

// Unwrap returns why it could not.
func (e *UndecidedError) Unwrap() error { return e.Err }

// ErrTooManyStreams says that a judge would have to be asked for too many streams one
// by one. Asking for less helps.
var ErrTooManyStreams = errors.New("too many streams to check permissions individually: request fewer, or grant the permission on their whole namespaces")

// AsUndecided finds the UndecidedError in an error; nil: there is none.
func AsUndecided(err error) *UndecidedError {
	e, _ := errors.AsType[*UndecidedError](err)
	return e
}

// NewJudged builds a principal whose permissions are a judge's to tell. Tenant is the
// one that it works in, empty for one that names none (an HTTP header's); home is the
// tenant that it belongs to.
func NewJudged(subject, tenant, home string, judge Judge) *Principal {
	return &Principal{Subject: subject, Tenant: tenant, home: home, judge: judge}
}

// Judged says whether the principal's permissions are a judge's to tell: then they may
// change while it works, and Allows and AllowsStream say no.
func (p *Principal) Judged() bool { return p != nil && p.judge != nil }

// AtHome reports whether the principal belongs to its tenant, as whoever has a token
// that a tenant has signed does.
func (p *Principal) AtHome() bool { return p != nil && (p.judge == nil || p.home == p.Tenant) }

// Home returns the tenant that the principal belongs to. It is empty for a Kubernetes user that is not a ServiceAccount.
func (p *Principal) Home() string {
	if p.Judged() {
		return p.home
	}
	return p.Tenant
}

// Decide says whether the principal may do action on a stream, and for how long that
// holds. Without a judge it is AllowsStream, and costs no more. A judged principal is
// not held to a tenant: how far it reaches is the judge's matter.
func (p *Principal) Decide(ctx context.Context, action Action, s Stream) (Decision, error) {
	if !p.Judged() {
		return Decision{Allowed: p.AllowsStream(action, s.Tenant, s.Namespace, s.Name)}, nil
	}
	return p.judge.JudgeStream(ctx, action, s)
}

// DecideEach is Decide for many streams at once, in their order.
func (p *Principal) DecideEach(ctx context.Context, action Action, all []Stream) ([]bool, error) {
	if p.Judged() {
		return p.judge.JudgeStreams(ctx, action, all)
	}
	may := make([]bool, len(all))
	for i, s := range all {
		may[i] = p.AllowsStream(action, s.Tenant, s.Namespace, s.Name)
	}
	return may, nil
}

// DecideCluster says whether a judged principal may look at the cluster, or change it.
// Without a judge it may not: who may by a signed token is the admin server's matter.
func (p *Principal) DecideCluster(ctx context.Context, change bool) (Decision, error) {
	if !p.Judged() {
		return Decision{}, nil
	}
	return p.judge.JudgeCluster(ctx, change)
}
