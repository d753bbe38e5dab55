package auth

import "time"

// Lifetime specifies how long a verified token stays valid.
type Lifetime struct {
	// Until is the token's expiry plus the clock skew tolerance.
	Until time.Time
	// Now is the verifier's clock. Required.
	Now func() time.Time
	// KeyTrusted reports whether the signing key is still trusted. It must be cheap. If nil, the key is not checked.
	KeyTrusted func() bool
	// Revoked reports whether the token is revoked. It must be cheap. If nil, the token cannot be revoked.
	Revoked func() bool
}

// WithLifetime returns a copy of the principal with the given lifetime. Ended reports when that lifetime is over.
func (p *Principal) WithLifetime(l Lifetime) *Principal {
	limited := *p
	limited.lifetime = &l
	return &limited
}

// Ended returns ReasonRevoked if the principal's token is revoked, ReasonExpired if it has expired, ReasonSignature if
// its signing key was removed, and "" if it is still valid. It verifies no signature and makes no network
// request.
func (p *Principal) Ended() Reason {
	switch l := p.lifetime; {
	case l == nil:
	case l.Revoked != nil && l.Revoked():
		return ReasonRevoked
	case !l.Now().Before(l.Until):
		return ReasonExpired
	case l.KeyTrusted != nil && !l.KeyTrusted():
		return ReasonSignature
	}
	return ""
}
