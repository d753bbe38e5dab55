package auth

import (
	"errors"
	"fmt"
	"io/fs"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/text/usertext"
)

// SaveKey writes a private key to a file that only its owner can read. It fails if the file exists, so that a mistyped
// path cannot destroy a key that is in use.
func SaveKey(fsys vfs.FS, path string, key SigningKey) error {
	data, err := key.marshalPEM()
	if err != nil {
		return err
	}
	switch _, err := fsys.Stat(path); {
	case err == nil:
		return fmt.Errorf("auth: save key: %w", &fs.PathError{Op: "create", Path: path, Err: fs.ErrExist})
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("auth: save key: %w", err)
	}
	if err := vfs.WriteFileAtomic(fsys, path, data, 0o600); err != nil {
		return fmt.Errorf("auth: save key: %w", err)
	}
	return nil
}

// LoadKey reads a PEM-encoded PKCS #8 private key, such as one written by SaveKey.
func LoadKey(fsys vfs.FS, path string) (SigningKey, error) {
	data, err := vfs.ReadFile(fsys, path)
	if err == nil {
		data, err = usertext.Decode(data)
	}
	if err != nil {
		return SigningKey{}, fmt.Errorf("auth: load key: %w", err)
	}
	key, err := parsePEM(data)
	if err != nil {
		return SigningKey{}, fmt.Errorf("%s: %w", path, err)
	}
	return key, nil
}

// WriteJWKS writes a tenant's public keys. It replaces the file atomically, so a broker never reloads a partial file.
func WriteJWKS(fsys vfs.FS, path string, set *KeySet) error {
	data, err := set.JWKS()
	if err != nil {
		return err
	}
	if err := vfs.WriteFileAtomic(fsys, path, data, 0o644); err != nil {
		return fmt.Errorf("auth: write key set: %w", err)
	}
	return nil
}
