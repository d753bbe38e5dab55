package broker

import (
	"bytes"
	"fmt"

	"felix.dev/felix/broker/server"
	"felix.dev/felix/broker/vfs"
)

// minReadTokenKeyBytes is the minimum length of the secret in Auth.ReadTokenKeyFile.
const minReadTokenKeyBytes = 32

// readTokenSecret returns the source of the secret that encrypts read tokens.
func (b *Broker) readTokenSecret() (func() []byte, error) {
	path := b.cfg.Auth.ReadTokenKeyFile
	if path == "" {
		return server.SecretOf(b.cert), nil
	}
	secret, err := vfs.ReadFile(vfs.OS, path)
	if err != nil {
		return nil, fmt.Errorf("broker: auth.read_token_key_file: %w", err)
	}
	if secret = bytes.TrimSpace(secret); len(secret) < minReadTokenKeyBytes {
		return nil, fmt.Errorf("broker: auth.read_token_key_file %s: has %d bytes, but needs at least %d; generate it with 'openssl rand -hex 32'",
			path, len(secret), minReadTokenKeyBytes)
	}
	return func() []byte { return secret }, nil
}
