package auth

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"

	"felix.dev/felix/internal/text/usertext"
)

// jwk contains the JSON Web Key fields that apply to Ed25519 keys.
type jwk struct {
	Type      string `json:"kty"`
	Curve     string `json:"crv,omitempty"`
	Algorithm string `json:"alg,omitempty"`
	Use       string `json:"use,omitempty"`
	ID        string `json:"kid,omitempty"`
	X         string `json:"x,omitempty"`
	Private   string `json:"d,omitempty"`
}

type jwks struct {
	Keys []jwk `json:"keys"`
}

// Errors of ParseJWKS for a valid set without a usable key.
var (
	errEmptySet      = errors.New("jwks: no Ed25519 signature key in the set, which is empty")
	errOnlyOtherKeys = errors.New("jwks: no Ed25519 signature key in the set")
)

// ParseJWKS parses a JWK set. As the standard requires, it skips keys of other types, curves or uses. It rejects a set
// that has no usable key, and one that contains a private key, because JWKS files are not kept secret.
func ParseJWKS(data []byte) (*KeySet, error) {
	data, err := usertext.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("jwks: %w", err)
	}
	var doc jwks
	if err := json.Unmarshal(data, &doc); err != nil {
		return nil, fmt.Errorf("jwks: %w", err)
	}
	if doc.Keys == nil {
		return nil, errors.New(`jwks: no Ed25519 signature key: the member "keys" is missing`)
	}
	if len(doc.Keys) == 0 {
		return nil, errEmptySet
	}
	keys := make([]Key, 0, len(doc.Keys))
	for i, k := range doc.Keys {
		if k.Private != "" {
			return nil, fmt.Errorf("jwks: key %d (%q) is a private key", i, k.ID)
		}
		if !k.usable() {
			continue
		}
		x, err := base64.RawURLEncoding.DecodeString(k.X)
		if err != nil {
			return nil, fmt.Errorf("jwks: key %d (%q): x: %w", i, k.ID, err)
		}
		keys = append(keys, Key{ID: k.ID, Public: x})
	}
	if len(keys) == 0 {
		return nil, errOnlyOtherKeys
	}
	set, err := NewKeySet(keys...)
	if err != nil {
		return nil, fmt.Errorf("jwks: %w", err)
	}
	return set, nil
}

func (k jwk) usable() bool {
	return k.Type == "OKP" && k.Curve == "Ed25519" &&
		(k.Use == "" || k.Use == "sig") &&
		(k.Algorithm == "" || k.Algorithm == "EdDSA" || k.Algorithm == "Ed25519")
}

// JWKS encodes the set as a JWK set document.
func (s *KeySet) JWKS() ([]byte, error) {
	doc := jwks{Keys: make([]jwk, len(s.keys))}
	for i, k := range s.keys {
		doc.Keys[i] = jwk{
			Type: "OKP", Curve: "Ed25519", Algorithm: "EdDSA", Use: "sig", ID: k.ID,
			X: base64.RawURLEncoding.EncodeToString(k.Public),
		}
	}
	data, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("jwks: %w", err)
	}
	return append(data, '\n'), nil
}

// thumbprint returns the RFC 7638 thumbprint of a public key, which gives the key the same ID wherever it is loaded.
func thumbprint(pub ed25519.PublicKey) string {
	sum := sha256.Sum256([]byte(`{"crv":"Ed25519","kty":"OKP","x":"` + base64.RawURLEncoding.EncodeToString(pub) + `"}`))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}
