package auth

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/golang-jwt/jwt/v5"
)

// MaxKeys is the largest key set that NewKeySet accepts, because an invalid signature is checked against every key.
const MaxKeys = 64

// Key is a public key that verifies a tenant's tokens.
type Key struct {
	ID     string // matched against a token's kid header to choose which key to try first; may be empty
	Public ed25519.PublicKey
}

// KeySet is an immutable list of keys. Cached verifications are tied to the *KeySet pointer, so a KeySource must return
// the same pointer until the keys change.
type KeySet struct {
	keys []Key
}

// NewKeySet returns a set of 1 to MaxKeys keys. It fails if a key does not have the size of an Ed25519 public key.
func NewKeySet(keys ...Key) (*KeySet, error) {
	if len(keys) == 0 {
		return nil, errors.New("key set is empty")
	}
	if len(keys) > MaxKeys {
		return nil, fmt.Errorf("key set has %d keys, more than the %d allowed", len(keys), MaxKeys)
	}
	for i, k := range keys {
		if len(k.Public) != ed25519.PublicKeySize {
			return nil, fmt.Errorf("key %d (%q): public key has %d bytes, want %d", i, k.ID, len(k.Public), ed25519.PublicKeySize)
		}
	}
	return &KeySet{keys: slices.Clone(keys)}, nil
}

// Keys returns a copy of the set's keys.
func (s *KeySet) Keys() []Key { return slices.Clone(s.keys) }

// candidates returns all public keys, starting with those whose ID is kid.
func (s *KeySet) candidates(kid string) []ed25519.PublicKey {
	out := make([]ed25519.PublicKey, 0, len(s.keys))
	for _, named := range []bool{true, false} {
		for _, k := range s.keys {
			if (kid != "" && k.ID == kid) == named {
				out = append(out, k.Public)
			}
		}
	}
	return out
}

// findSigner returns the key in s that signed t. The token must already have been verified against s.
func (s *KeySet) findSigner(t *jwt.Token) ed25519.PublicKey {
	kid, _ := t.Header["kid"].(string)
	keys := s.candidates(kid)
	signed := []byte(t.Raw[:strings.LastIndexByte(t.Raw, '.')])
	for _, k := range keys[:len(keys)-1] {
		if ed25519.Verify(k, signed, t.Signature) {
			return k
		}
	}
	return keys[len(keys)-1]
}

func (s *KeySet) contains(key ed25519.PublicKey) bool {
	return slices.ContainsFunc(s.keys, func(k Key) bool { return k.Public.Equal(key) })
}

// KeySource returns the current keys of a tenant, or ErrUnknownTenant. KeySet must be cheap, because it is called for
// every verification, including cache hits.
type KeySource interface {
	KeySet(tenant string) (*KeySet, error)
}

// StaticKeys is a KeySource with a fixed key set for each tenant.
type StaticKeys map[string]*KeySet

// KeySet returns the tenant's keys or ErrUnknownTenant.
func (s StaticKeys) KeySet(tenant string) (*KeySet, error) {
	if set := s[tenant]; set != nil {
		return set, nil
	}
	return nil, ErrUnknownTenant
}
