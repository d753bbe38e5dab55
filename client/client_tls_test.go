package client

import (
	"bytes"
	"crypto/tls"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/fakebroker"
	"felix.dev/felix/internal/testkit"
)

func writeFile(t *testing.T, name string, data []byte) {
	t.Helper()
	if err := os.WriteFile(name, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// onlyToken configures a broker that accepts one token.
func onlyToken(token string) fakebroker.Hooks {
	return fakebroker.Hooks{Auth: func(m *wire.Auth) wire.Message {
		if m.Token != token {
			return &wire.ErrorMsg{Message: "auth failed", Code: "unauthenticated", Retry: "fatal"}
		}
		return &wire.AuthOK{ServerFlags: wire.StandaloneFlags, ServerFeatures: wire.StandaloneFeatures}
	}}
}

// When a client reconnects, it uses the current content of its CA and token files, without a restart.
func TestFilesAreReadForEachConnection(t *testing.T) {
	dir := t.TempDir()
	caFile, tokenFile := filepath.Join(dir, "ca.crt"), filepath.Join(dir, "token")
	before := startBroker(t, fakebroker.Config{Hooks: onlyToken("one")})
	writeFile(t, caFile, before.Identity().PEM())
	writeFile(t, tokenFile, []byte("one\n"))
	cfg := configFor(before)
	cfg.RootCAs, cfg.CAFile, cfg.Token, cfg.TokenFile = nil, caFile, "", tokenFile
	c := dial(t, cfg)
	ctx := testContext(t)
	if _, err := c.Shards(ctx, demo); err != nil {
		t.Fatal(err)
	}
	addr := before.Addr()
	if err := before.Close(); err != nil {
		t.Fatal(err)
	}
	after := startBroker(t, fakebroker.Config{Addr: addr, Hooks: onlyToken("two"), Store: before.Store()})
	writeFile(t, caFile, after.Identity().PEM())
	writeFile(t, tokenFile, []byte("two\n"))
	for {
		_, err := c.Shards(ctx, demo)
		if err == nil {
			break
		}
		if ctx.Err() != nil {
			t.Fatal(err)
		}
	}
	if got := after.Auths.Load(); got == 0 {
		t.Error("the new broker has not seen the client")
	}
}

// The previous certificates stay in effect while the CA file is missing or invalid.
func TestInvalidCAFileKeepsPreviousRoots(t *testing.T) {
	identity, err := fakebroker.NewIdentity()
	if err != nil {
		t.Fatal(err)
	}
	caFile := filepath.Join(t.TempDir(), "ca.crt")
	cfg := Config{CAFile: caFile, Log: slog.New(slog.DiscardHandler)}
	if _, err := newTLSSource(&cfg); err == nil {
		t.Error("a file that is not there was trusted")
	}
	writeFile(t, caFile, identity.PEM())
	trust, err := newTLSSource(&cfg)
	if err != nil {
		t.Fatal(err)
	}
	good := trust.config("a")
	writeFile(t, caFile, []byte("no certificate"))
	if got := trust.config("a"); got.RootCAs != good.RootCAs || got.ClientSessionCache != good.ClientSessionCache {
		t.Error("a bad file took the certificates away")
	}
	other, err := fakebroker.NewIdentity()
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, caFile, other.PEM())
	got := trust.config("b")
	if got.ServerName != "b" || got.RootCAs.Equal(good.RootCAs) || got.ClientSessionCache == good.ClientSessionCache {
		t.Error("the new certificates are not in force, or sessions of the old ones are still resumed")
	}
}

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
