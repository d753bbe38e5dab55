package readtoken

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"felix.dev/felix/broker/auth"
)

// prefix identifies a read token and its format. A JWT cannot begin with it.
const prefix = "felix-read1_"

// maxBytes is the length above which a read token is rejected without being decoded.
const maxBytes = 2 * auth.MaxTokenBytes

var (
	// ErrAlreadyReadToken is returned by Issue if the original token is a read token.
	ErrAlreadyReadToken = errors.New("a read token cannot be exchanged for another; send the original token")
	// ErrNoSecret is returned by Issue if the broker has no secret to derive the key from.
	ErrNoSecret = errors.New("this broker has no key for read tokens; set auth.read_token_key_file")

	errNotDecrypted = errors.New("the read token is corrupt, or was issued with another server certificate or auth.read_token_key_file")
)

// Verifier verifies a token that a client presents for a tenant.
type Verifier interface {
	Verify(ctx context.Context, tenant, token string) (*auth.Principal, error)
}

// Tokens issues read tokens, and verifies tokens of all kinds.
type Tokens struct {
	// Originals verifies every token that is not a read token. Required.
	Originals Verifier
	// Secret returns the secret from which the key is derived. If it is nil or returns nothing, read tokens are disabled.
	Secret func() []byte
}

// content is the plaintext of a read token.
type content struct {
	Original  string `json:"token"`
	Tenant    string `json:"tenant"`
	Namespace string `json:"namespace"`
	Stream    string `json:"stream"`
	Expires   int64  `json:"expires_ms"`
}

// Issue returns a read token for a stream. It does not verify the original token.
func (t Tokens) Issue(original string, s auth.Stream, expires time.Time) (string, error) {
	if strings.HasPrefix(original, prefix) {
		return "", ErrAlreadyReadToken
	}
	aead, err := t.cipher()
	if err != nil {
		return "", err
	}
	plain, err := json.Marshal(content{original, s.Tenant, s.Namespace, s.Name, expires.UnixMilli()})
	if err != nil {
		return "", fmt.Errorf("encode the read token: %w", err)
	}
	return prefix + base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, plain, nil)), nil //nolint:gosec // the AEAD generates a random nonce
}

// Verify verifies a read token, and passes any other token to t.Originals.
func (t Tokens) Verify(ctx context.Context, tenant, token string) (*auth.Principal, error) {
	encoded, isReadToken := strings.CutPrefix(token, prefix)
	if !isReadToken {
		return t.Originals.Verify(ctx, tenant, token)
	}
	c, err := t.open(encoded)
	if err != nil {
		return nil, err
	}
	if c.Tenant != tenant {
		return nil, &auth.Error{Reason: auth.ReasonTenant, Err: errors.New("the read token is for another tenant"), Hint: "the token is a read token of another tenant"}
	}
	p, err := t.Originals.Verify(ctx, tenant, c.Original)
	if err != nil {
		return nil, err
	}
	p = p.ReadOnly(auth.Stream{Tenant: c.Tenant, Namespace: c.Namespace, Name: c.Stream}, time.UnixMilli(c.Expires))
	if reason := p.Ended(); reason != "" {
		return nil, &auth.Error{Reason: reason}
	}
	return p, nil
}

func (t Tokens) open(encoded string) (c content, err error) {
	if len(encoded) > maxBytes {
		return c, &auth.Error{Reason: auth.ReasonMalformed, Err: fmt.Errorf("longer than %d bytes", maxBytes)}
	}
	sealed, err := base64.RawURLEncoding.Strict().DecodeString(encoded)
	if err != nil {
		return c, &auth.Error{Reason: auth.ReasonMalformed, Err: err}
	}
	aead, err := t.cipher()
	if err != nil {
		return c, &auth.Error{Reason: auth.ReasonSignature, Err: err}
	}
	plain, err := aead.Open(nil, nil, sealed, nil)
	if err != nil {
		return c, &auth.Error{Reason: auth.ReasonSignature, Err: errNotDecrypted}
	}
	if err := json.Unmarshal(plain, &c); err != nil {
		return c, &auth.Error{Reason: auth.ReasonMalformed, Err: err}
	}
	return c, nil
}

// cipher returns the cipher for the current secret, which changes when a certificate is replaced.
func (t Tokens) cipher() (cipher.AEAD, error) {
	var secret []byte
	if t.Secret != nil {
		secret = t.Secret()
	}
	if len(secret) == 0 {
		return nil, ErrNoSecret
	}
	key, err := hkdf.Key(sha256.New, secret, nil, prefix, 32)
	if err != nil {
		return nil, fmt.Errorf("derive the read token key: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("derive the read token key: %w", err)
	}
	return cipher.NewGCMWithRandomNonce(block)
}
