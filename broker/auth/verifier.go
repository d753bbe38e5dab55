package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/broker/internal/base/ttlcache"
)

// MaxTokenBytes is the maximum length of a token. A longer token is rejected as malformed.
const MaxTokenBytes = 64 << 10

// Config configures a Verifier. Only Keys is required.
type Config struct {
	// Keys provides the keys of each tenant.
	Keys KeySource
	// Audiences are the accepted values of the aud claim. Defaults to AudienceBroker.
	Audiences []string
	// Skew is the tolerance for a token's exp and nbf claims. Defaults to 60 s. A negative value allows none.
	Skew time.Duration
	// CacheSize is the capacity of the LRU cache of valid tokens. Defaults to 4096. A negative value disables it.
	CacheSize int
	// RefusedCacheSize is the capacity of the cache of rejected tokens. Defaults to 1024. A negative value disables it.
	RefusedCacheSize int
	// RefusedFor is how long a rejected token is rejected again without being verified. Defaults to 2 s.
	RefusedFor time.Duration
	// Now is the clock. Defaults to time.Now.
	Now func() time.Time
	// WatchRevocation, if set, returns the Lifetime.Revoked of a verified token. The issue time is zero if the token has
	// none. The caller of Verify must check Principal.Ended for a revocation.
	WatchRevocation func(p *Principal, issued time.Time) func() bool
}

// Validate returns all configuration errors.
func (c Config) Validate() error {
	var errs []error
	if c.Keys == nil {
		errs = append(errs, errors.New("auth: no key source"))
	}
	for _, a := range c.Audiences {
		if a == "" {
			errs = append(errs, errors.New("auth: empty audience"))
		}
	}
	if c.RefusedFor < 0 {
		errs = append(errs, errors.New("auth: cache TTL for rejected tokens is negative"))
	}
	return errors.Join(errs...)
}

func (c Config) withDefaults() Config {
	if len(c.Audiences) == 0 {
		c.Audiences = []string{AudienceBroker}
	}
	c.Skew = max(cmp.Or(c.Skew, 60*time.Second), 0)
	c.CacheSize = max(cmp.Or(c.CacheSize, 4096), 0)
	c.RefusedCacheSize = max(cmp.Or(c.RefusedCacheSize, 1024), 0)
	c.RefusedFor = cmp.Or(c.RefusedFor, 2*time.Second)
	if c.Now == nil {
		c.Now = time.Now
	}
	return c
}

// Verifier verifies signed tokens and caches the results. It is safe for concurrent use.
type Verifier struct {
	cfg    Config
	parser *jwt.Parser

	mu       sync.Mutex
	accepted *ttlcache.Cache[cacheKey, verifyResult] // cached valid tokens; guarded by mu
	rejected *ttlcache.Cache[cacheKey, verifyResult] // cached rejected tokens; guarded by mu
	flights  map[flightKey]*verification             // verifications in progress; guarded by mu
}

type flightKey struct {
	token  cacheKey
	keySet *KeySet
}

type verification struct {
	done   chan struct{} // closed when result is set
	result verifyResult
}

// NewVerifier validates cfg and returns a Verifier.
func NewVerifier(cfg Config) (*Verifier, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	return &Verifier{
		cfg: cfg,
		parser: jwt.NewParser(
			jwt.WithValidMethods([]string{jwt.SigningMethodEdDSA.Alg()}),
			jwt.WithStrictDecoding(),
			jwt.WithIssuer(Issuer),
			jwt.WithAudience(cfg.Audiences...),
			jwt.WithExpirationRequired(),
			jwt.WithLeeway(cfg.Skew),
			jwt.WithTimeFunc(cfg.Now),
		),
		accepted: ttlcache.New[cacheKey, verifyResult](cfg.CacheSize),
		rejected: ttlcache.New[cacheKey, verifyResult](cfg.RefusedCacheSize),
		flights:  make(map[flightKey]*verification),
	}, nil
}

// Verify verifies a token that a client presents for a tenant. It returns an *Error for a rejected token, or the
// context's error. Concurrent calls with the same token share one verification.
func (v *Verifier) Verify(ctx context.Context, tenant, token string) (*Principal, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	token = trimLineEnd(token)
	switch {
	case token == "":
		return nil, reject(ReasonMissing, nil)
	case len(token) > MaxTokenBytes:
		return nil, reject(ReasonMalformed, fmt.Errorf("longer than %d bytes", MaxTokenBytes))
	}
	set, err := v.cfg.Keys.KeySet(tenant)
	if err != nil {
		return nil, &Error{Reason: ReasonUnknownTenant, Err: err, Hint: v.explain(tenant, token, ReasonUnknownTenant)}
	}
	result, err := v.verifyCached(ctx, tenant, token, set)
	if err != nil {
		return nil, err
	}
	if result.rejection != nil {
		return nil, result.rejection
	}
	return result.principal, nil
}

// VerifyBearer verifies a token that is presented without a tenant, as in an HTTP header. The token's tid claim selects
// the keys.
func (v *Verifier) VerifyBearer(ctx context.Context, token string) (*Principal, error) {
	token = trimLineEnd(token)
	switch {
	case token == "":
		return nil, reject(ReasonMissing, nil)
	case len(token) > MaxTokenBytes:
		return nil, reject(ReasonMalformed, fmt.Errorf("longer than %d bytes", MaxTokenBytes))
	}
	claims := jwt.MapClaims{} // Verify explains a claim of the wrong type
	if _, _, err := v.parser.ParseUnverified(token, claims); err != nil {
		rejection := classifyJWTError(err)
		rejection.Hint = hintNoJWT
		return nil, rejection
	}
	tenant, _ := claims["tid"].(string)
	return v.Verify(ctx, tenant, token)
}

// trimLineEnd removes the line ending of a token that a client read from a file. The jwt package would reject it.
func trimLineEnd(token string) string { return strings.TrimRight(token, "\r\n") }

// verifyCached returns a cached result, waits for an identical verification in progress, or verifies the token. A
// result is reused only for the same key set, so a key rotation invalidates the tenant's cached results.
func (v *Verifier) verifyCached(ctx context.Context, tenant, token string, set *KeySet) (verifyResult, error) {
	key := newCacheKey(tenant, token)
	flight := flightKey{token: key, keySet: set}

	v.mu.Lock()
	now := v.cfg.Now()
	for _, c := range []*ttlcache.Cache[cacheKey, verifyResult]{v.accepted, v.rejected} {
		if result, ok := c.Get(key, now); ok && result.keySet == set {
			v.mu.Unlock()
			return result, nil
		}
	}
	if f, ok := v.flights[flight]; ok {
		v.mu.Unlock()
		select {
		case <-f.done:
			return f.result, nil
		case <-ctx.Done():
			return verifyResult{}, ctx.Err()
		}
	}
	f := &verification{done: make(chan struct{})}
	v.flights[flight] = f
	v.mu.Unlock()

	f.result = v.verifyUncached(tenant, token, set)

	v.mu.Lock()
	if f.result.rejection != nil {
		v.rejected.Put(key, f.result, f.result.expires)
	} else {
		v.accepted.Put(key, f.result, f.result.expires)
	}
	delete(v.flights, flight)
	v.mu.Unlock()
	close(f.done)
	return f.result, nil
}

func (v *Verifier) verifyUncached(tenant, token string, set *KeySet) verifyResult {
	c := tokenClaims{wantTenant: tenant}
	parsed, err := v.parser.ParseWithClaims(token, &c, func(t *jwt.Token) (any, error) {
		// The crit header lists extensions that a verifier must support, and Felix supports none.
		if _, ok := t.Header["crit"]; ok {
			return nil, errCritHeader
		}
		if len(set.keys) == 0 {
			return nil, errEmptySet
		}
		kid, _ := t.Header["kid"].(string)
		var keys jwt.VerificationKeySet
		for _, k := range set.candidates(kid) {
			keys.Keys = append(keys.Keys, k)
		}
		return keys, nil
	})
	if err != nil {
		rejection := classifyJWTError(err)
		rejection.Hint = v.explain(tenant, token, rejection.Reason)
		return verifyResult{rejection: rejection, keySet: set, expires: v.cfg.Now().Add(v.cfg.RefusedFor)}
	}
	exp := c.ExpiresAt.Time
	p := &Principal{Subject: c.Subject, Tenant: c.Tenant, Expires: exp, grants: compileGrants(c.Permissions)}
	p.TokenID = c.ID
	p.SessionID, _ = c.Session.(string)
	signer := set.findSigner(parsed)
	var revoked func() bool
	if watch := v.cfg.WatchRevocation; watch != nil {
		revoked = watch(p, cmp.Or(c.IssuedAt, &jwt.NumericDate{}).Time)
	}
	p = p.WithLifetime(Lifetime{Until: exp.Add(v.cfg.Skew), Now: v.cfg.Now, Revoked: revoked, KeyTrusted: func() bool {
		current, err := v.cfg.Keys.KeySet(tenant)
		return err == nil && (current == set || current.contains(signer))
	}})
	// The cached result expires with the token, including the skew tolerance.
	return verifyResult{principal: p, keySet: set, expires: exp.Add(v.cfg.Skew)}
}

// classifyJWTError converts an error of the jwt package to an *Error. The first matching row determines the Reason.
// Signature errors precede issuer, audience and expiry errors, because unauthenticated claims are meaningless.
func classifyJWTError(err error) *Error {
	for _, m := range []struct {
		target error
		reason Reason
	}{
		{errCritHeader, ReasonMalformed},
		{errTimeRange, ReasonMalformed},
		{errNoSubject, ReasonSubject},
		{errTenantMismatch, ReasonTenant},
		{errEmptySet, ReasonSignature},
		{jwt.ErrEd25519Verification, ReasonSignature},
		{jwt.ErrTokenSignatureInvalid, ReasonAlgorithm},
		{jwt.ErrTokenUnverifiable, ReasonAlgorithm},
		{jwt.ErrTokenInvalidIssuer, ReasonIssuer},
		{jwt.ErrTokenInvalidAudience, ReasonAudience},
		{jwt.ErrTokenExpired, ReasonExpired},
		{jwt.ErrTokenNotValidYet, ReasonNotYetValid},
	} {
		if errors.Is(err, m.target) {
			return reject(m.reason, err)
		}
	}
	return reject(ReasonMalformed, err)
}
