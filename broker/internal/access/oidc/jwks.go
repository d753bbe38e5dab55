package oidc

import (
	"crypto"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"felix.dev/felix/broker/auth"
)

const minRSABits = 2048

var (
	errOtherUse = errors.New("the key is not for signatures")
	// errNoKeys means that the issuer has withdrawn all keys: its set is valid, but has no usable key.
	errNoKeys = errors.New("the JWK set has 0 usable signing keys, so all of the issuer's tokens are rejected")
)

type key struct {
	id, algorithm string // the JWK's kid and alg; empty if the issuer omits them
	thumbprint    string
	public        crypto.PublicKey
}

type skippedKey struct {
	id, reason string
	expected   bool // the key is meant for another purpose, such as encryption, so skipping it is normal
}

// parseKeys returns the usable keys of a JWK set and skips the others, as RFC 7517 requires. It fails unless there are
// 1 to auth.MaxKeys usable keys, and describes at most that many skipped keys.
func parseKeys(body []byte) (keys []key, skipped []skippedKey, err error) {
	var doc struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(body, &doc); err != nil {
		return nil, nil, fmt.Errorf("JWK set: %w", err)
	}
	for _, raw := range doc.Keys {
		if k, err := parseKey(raw); err == nil {
			keys = append(keys, k)
		} else if len(skipped) < auth.MaxKeys {
			skipped = append(skipped, skippedKey{fmt.Sprintf("%.100s", k.id), fmt.Sprintf("%.200s", err), errors.Is(err, errOtherUse)})
		}
	}
	if len(keys) > 0 && len(keys) <= auth.MaxKeys {
		return keys, skipped, nil
	}
	err = fmt.Errorf("the JWK set has %d usable signing keys; it must have 1 to %d", len(keys), auth.MaxKeys)
	if len(keys) == 0 && doc.Keys != nil {
		err = errNoKeys
	}
	for _, s := range skipped[:min(len(skipped), 3)] {
		err = fmt.Errorf("%w; skipped key %q: %q", err, s.id, s.reason)
	}
	return nil, skipped, err
}

var toBase64URL = strings.NewReplacer("+", "-", "/", "_", "=", "")

// parseKey parses one JWK. If it returns an error, only the id of the returned key is set.
func parseKey(raw json.RawMessage) (key, error) {
	var members map[string]any
	if err := json.Unmarshal(raw, &members); err != nil {
		return key{}, err
	}
	// Remove the X.509 fields, which verification does not need, because go-jose rejects a key that misencodes them.
	for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
		delete(members, name)
	}
	for _, name := range []string{"n", "e", "x", "y"} {
		if text, ok := members[name].(string); ok {
			members[name] = toBase64URL.Replace(text)
		}
	}
	var k key
	k.id, _ = members["kid"].(string)
	if use, _ := members["use"].(string); use != "" && use != "sig" {
		return k, errOtherUse
	}
	var parsed jose.JSONWebKey
	cleaned, err := json.Marshal(members)
	if err == nil {
		err = parsed.UnmarshalJSON(cleaned)
	}
	switch public, isRSA := parsed.Key.(*rsa.PublicKey); {
	case err != nil:
		return k, err
	case !parsed.IsPublic():
		return k, errors.New("it is not a public key")
	case parsed.Algorithm != "" && !slices.Contains(algorithms, parsed.Algorithm):
		return k, fmt.Errorf("the algorithm %s is unsupported", parsed.Algorithm)
	case isRSA && public.N.BitLen() < minRSABits:
		return k, fmt.Errorf("the RSA key has %d bits; at least %d are required", public.N.BitLen(), minRSABits)
	}
	sum, err := parsed.Thumbprint(crypto.SHA256)
	if err != nil {
		return k, err
	}
	return key{id: k.id, algorithm: parsed.Algorithm, thumbprint: string(sum), public: parsed.Key}, nil
}
