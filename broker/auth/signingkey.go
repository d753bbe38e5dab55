package auth

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
)

// SigningKey is a private key that signs tokens. Its ID becomes the kid header of each token.
type SigningKey struct {
	ID      string
	Private ed25519.PrivateKey
}

// GenerateKey generates a key whose ID is the RFC 7638 thumbprint of its public key. If random is nil, it uses the
// system's secure source.
func GenerateKey(random io.Reader) (SigningKey, error) {
	pub, priv, err := ed25519.GenerateKey(random)
	if err != nil {
		return SigningKey{}, fmt.Errorf("auth: generate key: %w", err)
	}
	return SigningKey{ID: thumbprint(pub), Private: priv}, nil
}

// Public returns the public key that verifies k's signatures.
func (k SigningKey) Public() Key {
	pub, _ := k.Private.Public().(ed25519.PublicKey) // an Ed25519 private key always returns this type
	return Key{ID: k.ID, Public: pub}
}

const pemType = "PRIVATE KEY"

func (k SigningKey) marshalPEM() ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(k.Private)
	if err != nil {
		return nil, fmt.Errorf("auth: encode key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: pemType, Bytes: der}), nil
}

// parsePEM decodes a PKCS #8 private key in PEM. The key's ID is its thumbprint.
func parsePEM(data []byte) (SigningKey, error) {
	block, _ := pem.Decode(data)
	if block == nil || block.Type != pemType {
		return SigningKey{}, errors.New("auth: no PKCS #8 private key in the PEM data")
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return SigningKey{}, fmt.Errorf("auth: decode key: %w", err)
	}
	priv, ok := parsed.(ed25519.PrivateKey)
	if !ok {
		return SigningKey{}, fmt.Errorf("auth: key is %T, want Ed25519", parsed)
	}
	k := SigningKey{Private: priv}
	k.ID = thumbprint(k.Public().Public)
	return k, nil
}
