package oidctest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"encoding/pem"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/internal/testkit"
)

// Key is a key that signs tokens. ID and Algorithm become their kid and alg headers.
type Key struct {
	ID, Algorithm string
	Private       crypto.Signer
}

// NewKey generates a key for RS256, ES256 or EdDSA.
func NewKey(t testing.TB, id, algorithm string) Key {
	t.Helper()
	k := Key{ID: id, Algorithm: algorithm}
	var err error
	switch algorithm {
	case "RS256":
		k.Private, err = rsa.GenerateKey(rand.Reader, 2048)
	case "ES256":
		k.Private, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	default:
		_, k.Private, err = ed25519.GenerateKey(nil)
	}
	testkit.Must(t, err)
	return k
}

// Issuer serves discovery and a JWK set over HTTPS.
type Issuer struct {
	URL, CA string
	// Down makes every request fail.
	Down atomic.Bool
	// Fetches counts the JWK sets served.
	Fetches atomic.Int64

	t    testing.TB
	keys atomic.Pointer[[]Key]
}

// Start runs an issuer until the test ends.
func Start(t testing.TB, keys ...Key) *Issuer {
	i := &Issuer{t: t}
	i.Publish(keys...)
	server := httptest.NewTLSServer(http.HandlerFunc(i.serve))
	t.Cleanup(server.Close)
	i.URL, i.CA = server.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	return i
}

// Publish replaces the JWK set.
func (i *Issuer) Publish(keys ...Key) { i.keys.Store(&keys) }

func (i *Issuer) serve(w http.ResponseWriter, r *http.Request) {
	switch {
	case i.Down.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == "/.well-known/openid-configuration":
		_ = json.NewEncoder(w).Encode(map[string]string{"issuer": "https://" + r.Host, "jwks_uri": "https://" + r.Host + "/keys"})
	case r.URL.Path == "/keys":
		i.Fetches.Add(1)
		keys := []any{map[string]string{"kty": "unknown"}} // an unusable key, which verifiers must skip
		for _, k := range *i.keys.Load() {
			keys = append(keys, jose.JSONWebKey{Key: k.Private.Public(), KeyID: k.ID, Algorithm: k.Algorithm, Use: "sig"})
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"keys": keys})
	default:
		http.NotFound(w, r)
	}
}

// Token signs a one-hour token for the subject "app" and the audience "felix". Overrides replace or add claims, and a
// nil value removes one.
func (i *Issuer) Token(k Key, overrides map[string]any) string {
	i.t.Helper()
	claims := jwt.MapClaims{"iss": i.URL, "sub": "app", "aud": []string{"account", "felix"}, "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(claims, overrides)
	maps.DeleteFunc(claims, func(_ string, v any) bool { return v == nil })
	token := jwt.NewWithClaims(jwt.GetSigningMethod(k.Algorithm), claims)
	token.Header["kid"] = k.ID
	signed, err := token.SignedString(k.Private)
	testkit.Must(i.t, err)
	return signed
}
