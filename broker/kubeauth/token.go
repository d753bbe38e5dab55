package kubeauth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/metrics"
)

// tokenKey is the hash of a token. The cache stores a token itself only if it was accepted, to renew its review.
type tokenKey [sha256.Size]byte

// clockSkew is how long a token stays valid after its expiry, in case the broker's clock is ahead of the API server's.
const clockSkew = 60 * time.Second

// latestExpiry is the end of the year 9999 in Unix seconds. Clamping an expiry to it avoids overflow.
const latestExpiry = 253402300799

var errNoJWT = errors.New("not a JWT")

// Verify verifies a token that a client presents for a tenant. It accepts any tenant, because access is authorized for
// each stream.
func (a *Authenticator) Verify(ctx context.Context, tenant, token string) (*auth.Principal, error) {
	if tenant == "" {
		return nil, &auth.Error{Reason: auth.ReasonTenant, Err: errors.New("no tenant specified")}
	}
	return a.authenticate(ctx, tenant, token)
}

// VerifyBearer verifies a token that is presented without a tenant.
func (a *Authenticator) VerifyBearer(ctx context.Context, token string) (*auth.Principal, error) {
	return a.authenticate(ctx, "", token)
}

func (a *Authenticator) authenticate(ctx context.Context, tenant, token string) (*auth.Principal, error) {
	expires, err := a.precheck(token)
	if err != nil {
		return nil, err
	}
	result := a.tokenResult(ctx, token, expires)
	switch {
	case result.err != nil:
		return nil, undecided(ctx, "token", result.err)
	case !result.allowed:
		return nil, &auth.Error{Reason: result.value.rejection, Err: errors.New("rejected by the Kubernetes API server")}
	}
	u, c := result.value, &credential{authenticator: a, token: token, expires: expires}
	c.status.Store(&tokenStatus{until: result.until})
	p := auth.NewJudged(u.info.Username, tenant, u.namespace, &authorizer{a, u, c})
	p.Expires = expires
	until := cmp.Or(expires, time.Unix(latestExpiry, 0)).Add(clockSkew)
	return p.WithLifetime(auth.Lifetime{Until: until, Now: a.cfg.Now, Revoked: c.revoked}), nil
}

// tokenResult returns the cached or reviewed result for a token.
func (a *Authenticator) tokenResult(ctx context.Context, token string, expires time.Time) reviewResult[*user] {
	return a.tokens.get(ctx, sha256.Sum256([]byte(token)), func(ctx context.Context, queue *reviewQueue) reviewResult[*user] {
		return a.reviewToken(ctx, queue, token, expires)
	})
}

// precheck rejects a token locally if its unverified claims show that it is invalid. It returns the token's expiry, or
// the zero time if there is none.
func (a *Authenticator) precheck(token string) (expires time.Time, err error) {
	claims, isJWT := auth.Peek(token)
	switch {
	case token == "":
		return expires, &auth.Error{Reason: auth.ReasonMissing}
	case !isJWT:
		return expires, &auth.Error{Reason: auth.ReasonMalformed, Err: errNoJWT}
	case !claims.For(a.cfg.Audience):
		return expires, &auth.Error{Reason: auth.ReasonAudience, Err: fmt.Errorf("the token's audience does not include %q", a.cfg.Audience)}
	case claims.Expires == nil:
		return expires, nil
	}
	expires = time.Unix(int64(max(0, min(*claims.Expires, latestExpiry))), 0)
	if !a.cfg.Now().Before(expires.Add(clockSkew)) {
		return expires, &auth.Error{Reason: auth.ReasonExpired}
	}
	return expires, nil
}

func (a *Authenticator) reviewToken(ctx context.Context, queue *reviewQueue, token string, expires time.Time) reviewResult[*user] {
	var status authenticationv1.TokenReviewStatus
	err := a.sendReview(ctx, queue, "token", func(ctx context.Context) (err error) {
		status, err = a.cfg.Reviews.Token(ctx, authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{a.cfg.Audience}})
		if err == nil { // a persistent failure stays retryable, because the token may be valid
			_, err = a.tokens.checkConclusive(sha256.Sum256([]byte(token)), tokenFailure(&status))
		}
		return err
	})
	count := a.cfg.Metrics.Tokens
	now := a.cfg.Now()
	switch rejection := rejectionReason(&status, a.cfg.Audience); {
	case err != nil:
		count.With(metrics.ReviewFailed).Inc()
		return reviewResult[*user]{err: err}
	case rejection != "":
		count.With(metrics.ReviewDenied).Inc()
		a.cfg.Log.Info("the Kubernetes API server rejected a token", slog.String("reason", string(rejection)), slog.String("detail", status.Error))
		rejected := &user{rejection: rejection, rejectedForAge: outsideValidity.MatchString(status.Error)}
		return reviewResult[*user]{value: rejected, until: now.Add(a.cfg.DenyFor)}
	}
	count.With(metrics.ReviewAllowed).Inc()
	until := now.Add(a.cfg.AllowFor)
	if end := expires.Add(clockSkew); !expires.IsZero() && end.Before(until) {
		until = end
	}
	u := newUser(status.User)
	return reviewResult[*user]{value: u, allowed: true, account: u.account(), until: until, end: expires}
}

// rejectionReason returns why a TokenReview yields no principal, or "" if it yields one.
func rejectionReason(s *authenticationv1.TokenReviewStatus, audience string) auth.Reason {
	switch {
	case !s.Authenticated:
		return auth.ReasonReview
	case !slices.Contains(s.Audiences, audience):
		// An API server authenticator that ignores audiences accepted the token, so it may not be meant for Felix.
		return auth.ReasonAudience
	case s.User.Username == "":
		return auth.ReasonSubject
	}
	return ""
}

// user is the identity behind a token. It is immutable and shared by all sessions with that token.
type user struct {
	info      authenticationv1.UserInfo
	namespace string // the ServiceAccount's namespace; empty for other users
	id        [sha256.Size]byte
	rejection auth.Reason // why the token was rejected; empty if it was accepted

	rejectedForAge bool
}

// credentialID is the key of the extra user attribute that differs for each token.
const credentialID = "authentication.kubernetes.io/credential-id"

func newUser(info authenticationv1.UserInfo) *user {
	u := &user{info: info}
	if rest, ok := strings.CutPrefix(info.Username, "system:serviceaccount:"); ok {
		u.namespace, _, _ = strings.Cut(rest, ":")
	}
	u.id = fingerprint(&info)
	return u
}

// account returns the name under which the user's cached results are counted. The ServiceAccounts of a namespace share
// an account, because its administrator can create any number of them.
func (u *user) account() string { return cmp.Or(u.namespace, "user:"+u.info.Username) }
