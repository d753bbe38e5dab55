package oidc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/broker/auth"
)

const clockSkew = time.Minute

const hintNoRule = "the token is valid, but no OIDC rule grants it a permission"

// algorithms are the accepted signature algorithms. All are asymmetric.
var algorithms = []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"}

// Config configures a Verifier.
type Config struct {
	// Issuers lists the trusted issuers. The list must pass Validate.
	Issuers []Issuer
	// Interval is the time between periodic key fetches. Defaults to 5m.
	Interval time.Duration
	// MinInterval is the minimum time between two fetches from one issuer. Defaults to 2s.
	MinInterval time.Duration
	// Now is the clock for checking a token's validity period. Defaults to time.Now.
	Now func() time.Time
	// WatchRevocation is as in auth.Config. Optional.
	WatchRevocation func(p *auth.Principal, issued time.Time) func() bool
	// Log receives failed fetches and skipped keys. Required.
	Log *slog.Logger
}

// Verifier verifies the tokens of the configured issuers.
type Verifier struct {
	cfg   Config
	sets  map[endpoint]*keySet
	stop  context.CancelFunc
	tasks sync.WaitGroup
}

func (c *Issuer) endpoint() endpoint { return endpoint{c.Issuer, c.JWKSURL, c.CA, c.CAFile} }

// New returns a Verifier, which fetches the issuers' keys in the background until Close.
func New(cfg Config) *Verifier {
	cfg.Interval, cfg.MinInterval = cmp.Or(cfg.Interval, 5*time.Minute), cmp.Or(cfg.MinInterval, 2*time.Second)
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	ctx, stop := context.WithCancel(context.Background())
	v := &Verifier{cfg: cfg, sets: map[endpoint]*keySet{}, stop: stop}
	for i := range cfg.Issuers {
		if e := cfg.Issuers[i].endpoint(); v.sets[e] == nil {
			set := newKeySet(e)
			v.sets[e] = set
			v.tasks.Go(func() { set.run(ctx, &v.cfg) })
		}
	}
	return v
}

// Close stops fetching keys.
func (v *Verifier) Close() {
	v.stop()
	v.tasks.Wait()
}

// Problems describes each issuer whose last fetch failed.
func (v *Verifier) Problems() (problems []string) {
	for e, set := range v.sets {
		if s := set.state.Load(); s.err != nil {
			problems = append(problems, fmt.Sprintf("%s (%d cached keys): %v", e.issuer, len(s.keys), s.err))
		}
	}
	slices.Sort(problems)
	return problems
}

func (v *Verifier) verify(ctx context.Context, c *Issuer, token string) (*auth.Principal, error) {
	claims := jwt.MapClaims{}
	parser := jwt.NewParser(jwt.WithJSONNumber(), jwt.WithValidMethods(algorithms), jwt.WithIssuer(c.Issuer),
		jwt.WithExpirationRequired(), jwt.WithLeeway(clockSkew), jwt.WithTimeFunc(v.cfg.Now))
	set := v.sets[c.endpoint()]
	var signer key
	_, err := parser.ParseWithClaims(trimLineEnd(token), claims, func(t *jwt.Token) (_ any, err error) {
		if _, ok := t.Header["crit"]; ok {
			return nil, &auth.Error{Reason: auth.ReasonMalformed, Err: errors.New("crit header is not supported")}
		}
		signer, err = findSigner(ctx, set, t)
		return signer.public, err
	})
	if err != nil {
		return nil, classifyError(err)
	}
	if !c.hasAudience(claims) {
		return nil, &auth.Error{Reason: auth.ReasonAudience}
	}
	subject, err := c.subject(claims)
	if err != nil {
		return nil, &auth.Error{Reason: auth.ReasonSubject, Err: err, Hint: "the token has no usable subject: " + err.Error()}
	}
	permissions := c.permissions(claims)
	if len(permissions) == 0 { // any user of a public issuer could otherwise occupy the tenant's connections
		return nil, &auth.Error{Reason: auth.ReasonSubject, Err: fmt.Errorf("no rule grants a permission to %q", subject), Hint: hintNoRule}
	}
	expires, _ := claims.GetExpirationTime() // the parser has validated the exp claim
	p := auth.NewPrincipal(subject, c.Tenant, permissions)
	p.Expires = expires.Time
	p.TokenID, _ = claims["jti"].(string)
	p.SessionID, _ = claims["sid"].(string)
	var revoked func() bool
	if watch := v.cfg.WatchRevocation; watch != nil {
		issued, _ := claims.GetIssuedAt() // nil if the claim is missing or invalid
		revoked = watch(p, cmp.Or(issued, &jwt.NumericDate{}).Time)
	}
	return p.WithLifetime(auth.Lifetime{
		Until: p.Expires.Add(clockSkew), Now: v.cfg.Now, KeyTrusted: func() bool { return set.contains(signer.thumbprint) }, Revoked: revoked,
	}), nil
}

// findSigner returns the key that signed t. If no cached key matches, it fetches the issuer's keys and tries once more.
func findSigner(ctx context.Context, set *keySet, t *jwt.Token) (key, error) {
	kid, _ := t.Header["kid"].(string)
	signed := t.Raw[:strings.LastIndexByte(t.Raw, '.')]
	for fetched := false; ; fetched = true {
		for _, k := range set.state.Load().keys {
			if (kid == "" || k.id == "" || k.id == kid) && (k.algorithm == "" || k.algorithm == t.Method.Alg()) &&
				t.Method.Verify(signed, t.Signature, k.public) == nil {
				return k, nil
			}
		}
		if fetched {
			return key{}, &auth.Error{Reason: auth.ReasonSignature}
		}
		if err := set.refresh(ctx); err != nil {
			return key{}, &auth.UndecidedError{What: "token", RetryAfter: time.Second, Err: fmt.Errorf("fetch the keys of %s: %w", set.issuer, err)}
		}
	}
}

func classifyError(err error) error {
	if e, ok := errors.AsType[*auth.Error](err); ok {
		return e
	}
	if e := auth.AsUndecided(err); e != nil {
		return e
	}
	reason, hint := auth.ReasonMalformed, "" // the parser validates the times only after the signature
	switch {
	case errors.Is(err, jwt.ErrTokenSignatureInvalid), errors.Is(err, jwt.ErrTokenUnverifiable):
		reason = auth.ReasonAlgorithm // not a wrong signature, which findSigner reports as an auth.Error
	case errors.Is(err, jwt.ErrTokenExpired):
		reason, hint = auth.ReasonExpired, "the token has expired"
	case errors.Is(err, jwt.ErrTokenNotValidYet):
		reason, hint = auth.ReasonNotYetValid, "the token is not valid yet"
	}
	return &auth.Error{Reason: reason, Err: err, Hint: hint}
}
