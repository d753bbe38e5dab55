package client

import (
	"bytes"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestClientCertificateIsReloaded(t *testing.T) {
	ca, dir := testkit.NewCA(t, "clients"), t.TempDir()
	cfg := (&Config{CertFile: filepath.Join(dir, "crt"), KeyFile: filepath.Join(dir, "key")}).withDefaults()
	if _, err := clientCertificate(&cfg); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("missing files: %v", err)
	}
	first, second := ca.Client(), ca.Client()
	cert, key := testkit.EncodePEM(t, first)
	testkit.Must(t, errors.Join(os.WriteFile(cfg.CertFile, cert, 0o600), os.WriteFile(cfg.KeyFile, key, 0o600)))
	source, err := clientCertificate(&cfg)
	testkit.Must(t, err)
	replace := func(file string, content []byte, want tls.Certificate) {
		testkit.Must(t, os.WriteFile(file, content, 0o600))
		if got, err := source(nil); err != nil || !bytes.Equal(got.Certificate[0], want.Certificate[0]) {
			t.Errorf("wrong certificate after replacing %s: %v", file, err)
		}
	}
	cert, key = testkit.EncodePEM(t, second)
	replace(cfg.CertFile, cert, first)
	replace(cfg.KeyFile, key, second)
}
