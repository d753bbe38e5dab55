package kubeauth

import (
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

// tokenKey stands for a token, which itself is not kept.
type tokenKey [sha256.Size]byte

// skew is how far the API server's clock may be from this one's.
const skew = 60 * time.Second

var errNoJWT = errors.New("not a JWT")

// Verify checks a token that somebody presents for a tenant. Any tenant will do: which
// of its streams the token's owner may use is asked for each of them.
func (a *Authenticator) Verify(ctx context.Context, tenant, token string) (*auth.Principal, error) {
	if tenant == "" {
		return nil, &auth.Error{Reason: auth.ReasonTenant, Err: errors.New("no tenant specified")}
	}
	u, err := a.user(ctx, token)
	if err != nil {
		return nil, err
	}
	return a.principal(u, tenant), nil
}

// VerifyBearer checks a token that comes without a tenant.
func (a *Authenticator) VerifyBearer(ctx context.Context, token string) (*auth.Principal, error) {
	u, err := a.user(ctx, token)
	if err != nil {
		return nil, err
	}
	return a.principal(u, ""), nil
}

func (a *Authenticator) principal(u *user, tenant string) *auth.Principal {
	p := auth.NewJudged(u.info.Username, tenant, u.namespace, &authorizer{a, u})
	p.Expires = u.expires
	if u.expires.IsZero() {
		return p
	}
	return p.WithLifetime(auth.Lifetime{Until: u.expires.Add(skew), Now: a.cfg.Now})
}

// user finds out whose a token is.
func (a *Authenticator) user(ctx context.Context, token string) (*user, error) {
	expires, err := a.worthAsking(token)
	if err != nil {
		return nil, err
	}
	got := a.tokens.get(ctx, sha256.Sum256([]byte(token)), func(ctx context.Context) reviewResult[*user] {
		return a.reviewToken(ctx, token, expires)
	})
	switch {
	case got.err != nil:
		return nil, undecided(ctx, "token", got.err)
	case !got.good:
		return nil, &auth.Error{Reason: got.value.refused, Err: errors.New("rejected by the Kubernetes API server")}
	}
	return got.value, nil
}

// worthAsking refuses what cannot be good, by what the token says of itself.
func (a *Authenticator) worthAsking(token string) (expires time.Time, err error) {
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
	const latest = 253402300799 // the end of the year 9999: far above what does not overflow
	expires = time.Unix(int64(max(0, min(*claims.Expires, latest))), 0)
	if !a.cfg.Now().Before(expires.Add(skew)) {
		return expires, &auth.Error{Reason: auth.ReasonExpired}
	}
	return expires, nil
}

// reviewToken has the API server check a token.
func (a *Authenticator) reviewToken(ctx context.Context, token string, expires time.Time) reviewResult[*user] {
	var status authenticationv1.TokenReviewStatus
	err := a.review(ctx, a.tokenQueue, "token", func(ctx context.Context) (err error) {
		status, err = a.cfg.Reviews.Token(ctx, authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{a.cfg.Audience}})
		return err
	})
	count := a.cfg.Metrics.Tokens
	now := a.cfg.Now()
	switch refused := refusal(&status, a.cfg.Audience); {
	case err != nil:
		count.With(metrics.ReviewFailed).Inc()
		return reviewResult[*user]{err: err}
	case refused != "":
		count.With(metrics.ReviewDenied).Inc()
		a.cfg.Log.Info("the Kubernetes API server rejected a token", slog.String("reason", string(refused)), slog.String("detail", status.Error))
		return reviewResult[*user]{value: &user{refused: refused}, until: now.Add(a.cfg.DenyFor)}
	}
	count.With(metrics.ReviewAllowed).Inc()
	until := now.Add(a.cfg.AllowFor)
	if end := expires.Add(skew); !expires.IsZero() && end.Before(until) {
		until = end
	}
	return reviewResult[*user]{value: newUser(status.User, expires), good: true, until: until}
}

// refusal is why a review does not make a principal; empty: it does.
func refusal(s *authenticationv1.TokenReviewStatus, audience string) auth.Reason {
	switch {
	case !s.Authenticated:
		return auth.ReasonReview
	case !slices.Contains(s.Audiences, audience):
		// An API server that knows no audiences has checked the token for its own.
		return auth.ReasonAudience
	case s.User.Username == "":
		return auth.ReasonSubject
	}
	return ""
}

// user is the owner of a token, shared by all that came with it. It does not change.
type user struct {
	info      authenticationv1.UserInfo
	namespace string // of the ServiceAccount; empty: it is none
	id        [sha256.Size]byte
	expires   time.Time
	refused   auth.Reason // of a token that is nobody's
}

// credentialID is the part of a user that is another one with each token.
const credentialID = "authentication.kubernetes.io/credential-id"

func newUser(info authenticationv1.UserInfo, expires time.Time) *user {
	u := &user{info: info, expires: expires}
	if rest, ok := strings.CutPrefix(info.Username, "system:serviceaccount:"); ok {
		u.namespace, _, _ = strings.Cut(rest, ":")
	}
	u.id = fingerprint(&info)
	return u
}
