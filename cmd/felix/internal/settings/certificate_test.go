package settings

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestClientCertificateSettings(t *testing.T) {
	dir := t.TempDir()
	file, src := filepath.Join(dir, "context.yaml"), Sources{Getenv: func(string) string { return "" }}
	testkit.Must(t, os.WriteFile(file, []byte("{addr: 'localhost:5000', tenant: shop, token: x, cert_file: app.crt}"), 0o600))
	if _, err := Resolve(Flags{Context: file}, src); !errors.Is(err, ErrInvalid) {
		t.Errorf("a certificate without a key: %v", err)
	}
	s, err := Resolve(Flags{Context: file, KeyFile: "app.key"}, src)
	testkit.Must(t, err)
	if cfg, err := s.Client(nil); err != nil || cfg.CertFile != filepath.Join(dir, "app.crt") || cfg.KeyFile != "app.key" {
		t.Errorf("got %q, %q, %v", cfg.CertFile, cfg.KeyFile, err)
	}
}
